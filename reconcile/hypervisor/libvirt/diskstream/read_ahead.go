package diskstream

import (
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// readAhead copies clusters of a disk to w, in order, while it reads and hashes the next ones.
type readAhead struct {
	disk   io.ReaderAt
	size   int64
	w      io.Writer
	summed func(int64, hypervisor.ClusterSum) // nil if no checksums are wanted

	queue, idle []*read
}

// read is one request for a run of clusters.
type read struct {
	first int64
	data  []byte
	sums  []hypervisor.ClusterSum
	done  chan error
}

// copyRange copies those clusters from first to before end that are in a set. They belong to one table.
func (r *readAhead) copyRange(set clusterSet, first, end int64) error {
	for n := first; set[first/perTable] != nil && n < end; {
		run := min(set.run(n), end-n)
		if run > 0 {
			r.begin(n, run)
		}
		n += max(1, run)
		if err := r.finishAllBut(inFlight - 1); err != nil {
			return err
		}
	}
	return r.finishAllBut(0)
}

func (r *readAhead) begin(first, clusters int64) {
	if len(r.idle) == 0 {
		r.idle = append(r.idle, &read{data: make([]byte, chunk), done: make(chan error, 1)})
	}
	next := r.idle[0]
	r.idle, r.queue = r.idle[1:], append(r.queue, next)
	next.first, next.data, next.sums = first, next.data[:clusters*cluster], next.sums[:0]
	go func() {
		within := min(clusters*cluster, r.size-first*cluster)
		clear(next.data[within:])
		_, err := r.disk.ReadAt(next.data[:within], first*cluster)
		for i := int64(0); i < clusters && err == nil && r.summed != nil; i++ {
			next.sums = append(next.sums, hypervisor.SumCluster(next.data[i*cluster:][:cluster]))
		}
		next.done <- err
	}()
}

// finishAllBut passes on the oldest reads, until only that many are under way.
func (r *readAhead) finishAllBut(left int) error {
	for len(r.queue) > left {
		oldest := r.queue[0]
		if err := <-oldest.done; err != nil {
			return err
		}
		if _, err := r.w.Write(oldest.data); err != nil {
			return err
		}
		for i, sum := range oldest.sums {
			r.summed(oldest.first+int64(i), sum)
		}
		r.queue, r.idle = r.queue[1:], append(r.idle, oldest)
	}
	return nil
}
