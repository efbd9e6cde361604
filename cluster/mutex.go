package cluster

// channelMutex is a mutex that may be held during a call to another member. A goroutine that waited for a sync.Mutex
// would stop the virtual clock of tests, and that call would never time out. Its capacity must be 1.
type channelMutex chan struct{}

// Lock waits until the mutex is free, and takes it.
func (m channelMutex) Lock() { m <- struct{}{} }

// Unlock frees the mutex.
func (m channelMutex) Unlock() { <-m }

// TryLock takes the mutex if it is free, and reports whether it was.
func (m channelMutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}
