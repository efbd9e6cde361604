package seal

import (
	"errors"
	"iter"
	"slices"
)

// These errors mean that the steps of a key rotation were taken out of order.
var (
	ErrAdded    = errors.New("a new key was added before and isn't used yet")
	ErrNotAdded = errors.New("no new key was added")
)

// all yields the sealing key, the next key and the older keys, in that order.
func (k *Key) all() iter.Seq[*Key] {
	return func(yield func(*Key) bool) {
		if !yield(k) || k.next != nil && !yield(k.next) {
			return
		}
		for _, old := range k.older {
			if !yield(old) {
				return
			}
		}
	}
}

// Use is the role of a key during rotation.
type Use string

// The uses of a key.
const (
	Seals Use = "seals" // the key seals all new secrets, and opens them
	Waits Use = "waits" // the key will seal next, and opens secrets from servers that already use it
	Opens Use = "opens" // the key only opens secrets that it sealed earlier
)

// Info identifies a key without revealing it.
type Info struct {
	ID  string // 8 hexadecimal digits
	Use Use
}

// Keys lists the keys, starting with the sealing key.
func (k *Key) Keys() []Info {
	var list []Info
	for one := range k.all() {
		use := Opens
		switch one {
		case k:
			use = Seals
		case k.next:
			use = Waits
		}
		list = append(list, Info{one.id, use})
	}
	return list
}

// WithNext returns a copy of k with a new next key, which only opens secrets until WithNextActive. Distribute the
// result first, so that every server can open the secrets that the new key will seal. The comparison key is kept, so no
// secret appears changed. It returns ErrAdded if k already has a next key.
func (k *Key) WithNext() (*Key, error) {
	next := NewKey()
	next.compareKey = k.compareKey
	return k.withNext(next)
}

// WithIndependentNext is like WithNext, but the next key has its own comparison key. Every secret then appears changed
// once, and a holder of k can no longer test guesses of a secret's text.
func (k *Key) WithIndependentNext() (*Key, error) { return k.withNext(NewKey()) }

func (k *Key) withNext(next *Key) (*Key, error) {
	if k.next != nil {
		return nil, ErrAdded
	}
	changed := *k
	changed.next = next
	return &changed, nil
}

// WithNextActive returns a copy of k in which the next key seals and the current one is an older key. It returns
// ErrNotAdded if there is no next key.
func (k *Key) WithNextActive() (*Key, error) {
	if k.next == nil {
		return nil, ErrNotAdded
	}
	used, old := *k.next, *k
	old.next, old.older = nil, nil
	used.older = slices.Concat([]*Key{&old}, k.older)
	return &used, nil
}

// WithoutOlder returns a copy of k without the older keys, which can't open the secrets that those sealed.
func (k *Key) WithoutOlder() *Key {
	alone := *k
	alone.older = nil
	return &alone
}

// OlderCount returns the number of older keys.
func (k *Key) OlderCount() int { return len(k.older) }

// NextChangesComparison reports whether the next key has a new comparison key, so that activating it makes every secret
// appear changed.
func (k *Key) NextChangesComparison() bool {
	return k.next != nil && !slices.Equal(k.next.compareKey, k.compareKey)
}
