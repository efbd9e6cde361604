package state

import (
	"github.com/novaplan/novaplan/spec"
)

const (
	// revisionRoom is how many times its spec_size the kept revisions of a tenant may take, as they are stored.
	revisionRoom = 4
	// maxLooseBytes is the size of the chunks that nothing refers to above which a proposer sweeps them.
	maxLooseBytes = 16 << 20
)

// SpecSize returns the size of a revision before compression, in MiB and rounded up.
func (st State) SpecSize(revision uint64) int64 {
	rev, ok := st.RevisionByNumber(revision)
	if !ok {
		return 0
	}
	chunks, _ := (&transition{State: st}).findChunks(rev.Chunks)
	data, _ := decompress(chunks) // It was decoded when it was approved.
	return mebibytes(len(data))
}

func mebibytes(bytes int) int64 { return (int64(bytes) + 1<<20 - 1) >> 20 }

// MeasureSpec returns the SpecSize that a spec would have. One that can't be encoded is never stored.
func MeasureSpec(s *spec.Spec) int64 {
	e := &specEncoder{w: &chunkWriter{onlyCounts: true}, sealed: map[string]bool{}}
	_, _ = e.encodeAllButInstances(s), encodeBlocks(e, kindInstance, s.Instances)
	return mebibytes(e.w.bytes)
}

// CheckSpecSize refuses a tenant's spec that has grown beyond its quota. Proposers call it before they store chunks,
// because a refusal by Apply would come after every member has them.
func (st State) CheckSpecSize(part *spec.Spec) *Refusal {
	if limit, limited := st.QuotaOf(part.TenantName()).Limit(spec.QuotaSpecSize); limited {
		if size := MeasureSpec(part); size > limit && size > st.SpecSize(st.Head(part.Stack)) {
			return refuse(OverQuota, "the spec of stack %s has %d MiB, and its quota of spec_size is %d MiB",
				part.Stack, size, limit)
		}
	}
	return nil
}

// revisionsKept returns how many of a stack's revisions, given by key from the oldest, have room. The last two always
// have, so that an apply can be rolled back.
func (t *transition) revisionsKept(tenant string, keys []string) int {
	limit, limited := t.QuotaOf(tenant).Limit(spec.QuotaSpecSize)
	counted, size := map[string]bool{}, 0
	for n := 0; limited && n < min(len(keys), MaxRevisions); n++ {
		rev, _ := t.Revisions.Get(keys[len(keys)-1-n])
		size += len(rev.Message) + len(rev.Commit)
		for _, d := range rev.Chunks {
			if chunk, ok := t.Chunks.Get(d); ok && !counted[d] {
				counted[d], size = true, size+len(chunk.Data)
			}
		}
		if n >= 2 && mebibytes(size) > revisionRoom*limit {
			return n
		}
	}
	return MaxRevisions
}

// ChunkSweep returns the command that drops the chunks of refused approvals and former pending plans, if they have
// become many. A proposer commits it before it stores its own.
func (st State) ChunkSweep() []Command {
	used, loose := st.usedChunks(), 0
	for d, chunk := range st.Chunks.All() {
		if !used[d] {
			loose += len(chunk.Data)
		}
	}
	if loose <= maxLooseBytes {
		return nil
	}
	return []Command{{PutChunk: &PutChunk{Sweep: true}}}
}
