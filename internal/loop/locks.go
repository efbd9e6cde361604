package loop

import (
	"context"
	"sync"
)

// Locks is a set of locks by key. Waiters get a lock in the order of their arrival, and a key takes memory only while
// somebody holds or awaits it. The zero value is ready for use.
//
// A lock may be held across calls to hosts. Waiters block on a channel, because a wait for a sync.Mutex can't be
// cancelled, and stops the virtual time of testing/synctest.
type Locks[K comparable] struct {
	mu    sync.Mutex
	inUse map[K]*keyLock
}

type keyLock struct {
	holders chan struct{} // has an element for each holder
	users   int           // the holders and the waiters; guarded by Locks.mu
}

// Lock waits for the lock of a key, and returns the function that frees it. It returns the error of ctx if that ends
// during the wait.
func (l *Locks[K]) Lock(ctx context.Context, key K) (unlock func(), err error) {
	return l.Share(ctx, key, 1)
}

// Share is Lock for a key that up to limit callers may hold at once. All callers must give a key the same limit.
func (l *Locks[K]) Share(ctx context.Context, key K, limit int) (unlock func(), err error) {
	lock := l.join(key, limit)
	if !lock.try() { // A select would choose at random between a free lock and a context that has ended.
		select {
		case lock.holders <- struct{}{}:
		case <-ctx.Done():
			l.leave(key, lock)
			return nil, ctx.Err()
		}
	}
	return func() { <-lock.holders; l.leave(key, lock) }, nil
}

// TryLock takes the lock of a key if that is free, and returns the function that frees it. Otherwise it returns nil.
func (l *Locks[K]) TryLock(key K) (unlock func()) {
	lock := l.join(key, 1)
	if !lock.try() {
		l.leave(key, lock)
		return nil
	}
	return func() { <-lock.holders; l.leave(key, lock) }
}

func (k *keyLock) try() bool {
	select {
	case k.holders <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l *Locks[K]) join(key K, limit int) *keyLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inUse == nil {
		l.inUse = map[K]*keyLock{}
	}
	if l.inUse[key] == nil {
		l.inUse[key] = &keyLock{holders: make(chan struct{}, limit)}
	}
	l.inUse[key].users++
	return l.inUse[key]
}

func (l *Locks[K]) leave(key K, lock *keyLock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lock.users--
	if lock.users == 0 {
		delete(l.inUse, key)
	}
}
