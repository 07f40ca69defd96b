package netio

import "slices"

// watch is a call of Watch.
type watch struct {
	fd       int
	readable func() (more bool)
	ended    chan struct{}
}

// Watch lends the loop to a socket that is no connection of the server, such as a replica fetcher's. The loop calls readable once in
// each turn in which the socket has bytes, or has ended. readable must not block, and should read a bounded amount.
//
// Watch returns when readable has returned false, or the loop cannot call it any more. The socket must stay open until then, and
// shutdown(2) makes it readable. Any goroutine that is not a loop may call Watch.
func (l *Loop) Watch(fd int, readable func() (more bool)) {
	w := &watch{fd: fd, readable: readable, ended: make(chan struct{})}
	l.Post(func() { l.addWatch(w) })
	select {
	case <-w.ended:
	case <-l.mail.gone:
	}
}

func (l *Loop) addWatch(w *watch) {
	slot := slices.Index(l.watches, nil)
	if slot < 0 {
		slot, l.watches = len(l.watches), append(l.watches, nil)
	}
	l.watches[slot] = w
	if err := l.drv.watch(w.fd, uint32(slot)); err != nil {
		l.log.Warn("cannot watch a socket", "err", err)
		l.endWatch(uint32(slot))
	}
}

func (l *Loop) endWatch(slot uint32) {
	close(l.watches[slot].ended)
	l.watches[slot] = nil
}
