package replica

import (
	"slices"
	"sync"
)

// perBroker holds a value for each other broker. Each has its own lock, so the fetches of different brokers never meet.
type perBroker[T any] struct {
	entries sync.Map // from int32 to *brokerEntry[T]
}

type brokerEntry[T any] struct {
	mu    sync.Mutex
	value T
}

// with calls f under the lock of a broker's value, which it creates if necessary.
func (p *perBroker[T]) with(broker int32, f func(*T)) {
	found, ok := p.entries.Load(broker)
	if !ok {
		found, _ = p.entries.LoadOrStore(broker, new(brokerEntry[T]))
	}
	e := found.(*brokerEntry[T])
	e.mu.Lock()
	defer e.mu.Unlock()
	f(&e.value)
}

// ids lists the brokers that have a value, in order.
func (p *perBroker[T]) ids() (ids []int32) {
	for id := range p.entries.Range {
		ids = append(ids, id.(int32))
	}
	slices.Sort(ids)
	return ids
}

func (p *perBroker[T]) forget(broker int32) { p.entries.Delete(broker) }
