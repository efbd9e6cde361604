// Package answers lets a blocking query tell whether its answer has changed. A client only sends the index of the
// answer that it has, and the record keeps no earlier states, so a Memory keeps a Sum of each recent answer.
// Begin at Memory.Watch.
package answers

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
)

// Sum identifies an answer or a question.
type Sum [sha256.Size]byte

// SumOf identifies the body of a response. It leaves out what changes although nothing happens to the subject: clocks,
// the load of hosts, and the extent of the history.
func SumOf(body any) Sum {
	switch b := body.(type) {
	case wire.Host:
		body = withoutClocks(b)
	case wire.Hosts:
		hosts := make([]wire.Host, len(b.Hosts))
		for i := range hosts {
			hosts[i] = withoutClocks(b.Hosts[i])
		}
		b.Hosts = hosts
		body = b
	case wire.History:
		body = wire.History{Events: b.Events}
	case wire.Revisions:
		b.Revisions = append([]wire.Revision{}, b.Revisions...)
		for i := range b.Revisions {
			b.Revisions[i].EndedAgo = nil
		}
		body = b
	}
	hash := sha256.New()
	_ = transfer.MarshalResponse(hash, body) // Sending the response reports the same error.
	return Sum(hash.Sum(nil))
}

func withoutClocks(h wire.Host) wire.Host {
	h.LastSeen, h.VCPUs.Load, h.Memory.Load = time.Time{}, nil, nil
	return h
}

// question identifies what a caller asked, at an index of the record.
type question struct {
	request Sum
	index   uint64
}

// given describes the answers that a question got.
type given struct {
	last   Sum
	varied bool // they differed, because observations change without the record; a client may have any of them
}

// generation is how many questions a Memory keeps at least. It keeps twice as many at most.
const generation = 8192

// Memory remembers recent answers. The zero value is ready to use, and it is safe for concurrent use.
type Memory struct {
	mu           sync.Mutex
	newer, older map[question]given
}

// find returns what is known of a question. The memory must be locked.
func (m *Memory) find(q question) (given, bool) {
	g, ok := m.newer[q]
	if !ok {
		g, ok = m.older[q]
	}
	return g, ok
}

// Watch follows the answers to one request.
type Watch struct {
	memory *Memory
	asked  question
	had    given
	known  bool // had.last is set
	sure   bool // the caller has had.last and no other answer
}

// Watch begins to follow a request whose caller has the answer of an index, or has none if that is 0.
func (m *Memory) Watch(caller string, request *url.URL, index uint64) *Watch {
	query := request.Query()
	query.Del("index")
	query.Del("wait")
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", caller, request.Path, query.Encode()))
	w := &Watch{memory: m, asked: question{id, index}}
	m.mu.Lock()
	defer m.mu.Unlock()
	w.had, w.known = m.find(w.asked)
	w.sure = w.known && !w.had.varied
	return w
}

// IsNews reports whether the caller may lack an answer that was computed at an index. If it is unknown what the caller
// has, any answer from a newer record is news.
func (w *Watch) IsNews(index uint64, answer Sum) bool {
	switch {
	case w.asked.index == 0, index > w.asked.index && !w.sure:
		return true
	case index < w.asked.index: // This member lags behind the one that answered.
		return false
	case !w.known:
		w.had.last, w.known, w.sure = answer, true, true
	}
	return answer != w.had.last
}

// Deliver remembers that the caller gets an answer with an index.
func (w *Watch) Deliver(index uint64, answer Sum) {
	m, q := w.memory, question{w.asked.request, index}
	m.mu.Lock()
	defer m.mu.Unlock()
	before, ok := m.find(q)
	if m.newer == nil || len(m.newer) >= generation {
		m.newer, m.older = map[question]given{}, m.newer
	}
	m.newer[q] = given{last: answer, varied: ok && (before.varied || before.last != answer)}
}
