package operation

import "sync"

// baselineCache caches CPU baselines. They are the same for all instances of a revision, and computing one compares all
// hosts of the fleet.
type baselineCache struct {
	mu    sync.Mutex
	known map[baselineKey]string
}

type baselineKey struct {
	arch, cpu string
	revision  uint64
}

// get returns the baseline for key, calling compute if it is not cached.
func (b *baselineCache) get(key baselineKey, compute func() (string, error)) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cpu, ok := b.known[key]; ok {
		return cpu, nil
	}
	cpu, err := compute()
	if err != nil {
		return "", err
	}
	if b.known == nil || len(b.known) > 1000 {
		b.known = map[baselineKey]string{}
	}
	b.known[key] = cpu
	return cpu, nil
}
