package handlers

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol"
)

// Serve handles an in-process request on a worker and calls done once. from describes the client.
func (b *Broker) Serve(req kmsg.Request, from *Client, done func(kmsg.Response)) {
	api := Lookup(req.Key())
	body := req.AppendTo(nil)
	h := protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion()}
	r := NewRequest(h, body, from, local{func() { done(Refusal(req, protocol.InvalidRequest)) }}, b.Logger)
	r.async, r.enclosed = true, done
	b.Workers(api.Estimate(len(body)), func() { api.Run(b, r) })
}

// local is the Responder of an in-process request. The response goes to Request.enclosed, so nothing
// is written here.
type local struct{ refused func() }

var errLocal = errors.New("handlers: an in-process request has no connection and no event loop")

func (local) Post(f func())                       { f() }
func (local) Await(time.Duration, func(), func()) { panic(errLocal) }
func (local) Due()                                { panic(errLocal) }
func (local) Write([]byte)                        { panic(errLocal) }
func (local) File(*engine.Range)                  { panic(errLocal) }
func (local) Send()                               { panic(errLocal) }
func (local) ChargeMemory(int64)                  {}
func (local) HasMemory(int64) bool                { return true }
func (local) Detach(body []byte) []byte           { return body }
func (local) Loop() engine.EventLoop              { return nil }
func (local) Attempt(_, then func())              { then() }
func (local) Proceed()                            {}
func (local) NoResponse()                         { panic(errLocal) }
func (l local) Close(error)                       { l.refused() }
