// Package perbroker holds a value for each other broker, for the code that runs with every replica fetch.
package perbroker

import (
	"slices"
	"sync"
)

// Map holds the values. Each has its own lock, so the fetches of different brokers never meet. The zero Map is empty.
type Map[T any] struct {
	entries sync.Map // from int32 to *entry[T]
}

type entry[T any] struct {
	mu    sync.Mutex
	value T
}

// With calls f under the lock of a broker's value, which it creates if necessary.
func (m *Map[T]) With(broker int32, f func(*T)) {
	found, ok := m.entries.Load(broker)
	if !ok {
		found, _ = m.entries.LoadOrStore(broker, new(entry[T]))
	}
	e := found.(*entry[T])
	e.mu.Lock()
	defer e.mu.Unlock()
	f(&e.value)
}

// IDs lists the brokers that have a value, in order.
func (m *Map[T]) IDs() (ids []int32) {
	for id := range m.entries.Range {
		ids = append(ids, id.(int32))
	}
	slices.Sort(ids)
	return ids
}

// Forget removes a broker's value.
func (m *Map[T]) Forget(broker int32) { m.entries.Delete(broker) }
