package auth

import (
	"cmp"
	"sync"
	"time"
)

// Buckets is a token-bucket rate limiter with one bucket for each key: Burst events at once, and one more every Every.
// When it has MaxKeys buckets, it evicts the fullest. It is safe for concurrent use.
type Buckets struct {
	Burst   int
	Every   time.Duration
	MaxKeys int              // defaults to 10,000
	Now     func() time.Time // defaults to time.Now

	mu   sync.Mutex
	full map[string]time.Time // when each bucket is full again
}

// defaultMaxKeys is the default of Buckets.MaxKeys.
const defaultMaxKeys = 10_000

// Take takes a token from the bucket of key. If the bucket is empty, it returns false and the time until the next
// token.
func (b *Buckets) Take(key string) (wait time.Duration, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	full, missing := b.refillTimes(key, now)
	if missing > 0 {
		return missing, false
	}
	b.put(key, full.Add(b.Every), now)
	return 0, true
}

// Empty reports whether Take would refuse, and takes nothing.
func (b *Buckets) Empty(key string) (wait time.Duration, empty bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, missing := b.refillTimes(key, b.now())
	return missing, missing > 0
}

// refillTimes returns when the bucket of key will be full, and how long it takes until it has a token.
func (b *Buckets) refillTimes(key string, now time.Time) (full time.Time, missing time.Duration) {
	full = b.full[key]
	if full.Before(now) {
		full = now
	}
	return full, max(0, full.Sub(now)-time.Duration(b.Burst-1)*b.Every)
}

func (b *Buckets) put(key string, full, now time.Time) {
	limit := cmp.Or(b.MaxKeys, defaultMaxKeys)
	if b.full == nil {
		b.full = map[string]time.Time{}
	}
	if _, known := b.full[key]; !known && len(b.full) >= limit {
		b.evict(now)
	}
	b.full[key] = full
}

// evict removes the full buckets and, if that makes no room, the fullest of the others.
func (b *Buckets) evict(now time.Time) {
	fullest, at := "", time.Time{}
	for key, full := range b.full {
		if !full.After(now) {
			delete(b.full, key)
		} else if at.IsZero() || full.Before(at) {
			fullest, at = key, full
		}
	}
	limit := cmp.Or(b.MaxKeys, defaultMaxKeys)
	if len(b.full) >= limit {
		delete(b.full, fullest)
	}
}

func (b *Buckets) now() time.Time {
	if b.Now == nil {
		return time.Now()
	}
	return b.Now()
}
