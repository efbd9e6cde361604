package auth

import (
	"cmp"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Buckets is a token-bucket rate limiter with one bucket for each key: Burst events at once, and one more every Every.
// When it has MaxKeys buckets, it evicts the fullest. It is safe for concurrent use.
type Buckets struct {
	Burst   int
	Every   time.Duration
	MaxKeys int              // defaults to 10,000
	Now     func() time.Time // defaults to time.Now

	mu    sync.Mutex
	byKey map[string]*rate.Limiter
}

// defaultMaxKeys is the default of Buckets.MaxKeys.
const defaultMaxKeys = 10_000

// Take takes a token from the bucket of key. If the bucket is empty, it returns false and the time until the next
// token.
func (b *Buckets) Take(key string) (wait time.Duration, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	if wait := b.timeToToken(key, now); wait > 0 {
		return wait, false
	}
	if b.byKey[key] == nil {
		b.makeRoom(now)
		b.byKey[key] = rate.NewLimiter(rate.Every(b.Every), b.Burst)
	}
	b.byKey[key].ReserveN(now, 1)
	return 0, true
}

// Empty reports whether Take would refuse, and takes nothing.
func (b *Buckets) Empty(key string) (wait time.Duration, empty bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wait = b.timeToToken(key, b.now())
	return wait, wait > 0
}

func (b *Buckets) timeToToken(key string, now time.Time) time.Duration {
	bucket := b.byKey[key]
	if bucket == nil {
		return 0
	}
	return max(0, time.Duration((1-bucket.TokensAt(now))*float64(b.Every)).Round(time.Microsecond))
}

// makeRoom makes room for one more bucket. It removes the full ones and, if there are none, the fullest.
func (b *Buckets) makeRoom(now time.Time) {
	limit := cmp.Or(b.MaxKeys, defaultMaxKeys)
	if b.byKey == nil {
		b.byKey = map[string]*rate.Limiter{}
	}
	if len(b.byKey) < limit {
		return
	}
	fullest, most := "", math.Inf(-1)
	for key, bucket := range b.byKey {
		if tokens := bucket.TokensAt(now); tokens >= float64(b.Burst) {
			delete(b.byKey, key)
		} else if tokens > most {
			fullest, most = key, tokens
		}
	}
	if len(b.byKey) >= limit {
		delete(b.byKey, fullest)
	}
}

func (b *Buckets) now() time.Time {
	if b.Now == nil {
		return time.Now()
	}
	return b.Now()
}
