package api

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
)

// answerSum identifies an answer or a question.
type answerSum [sha256.Size]byte

// sumOfAnswer identifies the body of a response. It leaves out what changes although nothing happens to the subject:
// clocks, the load of hosts, and the extent of the history.
func sumOfAnswer(body any) answerSum {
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
	return answerSum(hash.Sum(nil))
}

func withoutClocks(h wire.Host) wire.Host {
	h.LastSeen, h.VCPUs.Load, h.Memory.Load = time.Time{}, nil, nil
	return h
}

// answerKey identifies a caller's query at an index of the record.
type answerKey struct {
	request answerSum
	index   uint64
}

// givenAnswer describes the answers that a question got.
type givenAnswer struct {
	last   answerSum
	varied bool // they differed, because observations change without the record; a client may have any of them
}

// answersPerGeneration is how many questions an answerMemory keeps at least. It keeps twice as many at most.
const answersPerGeneration = 8192

// answerMemory lets a blocking query tell whether its answer has changed. A client sends only an index, and the record
// keeps no earlier states, so the checksums of recent answers are kept here. The zero value is ready to use, and it is
// safe for concurrent use.
type answerMemory struct {
	mu           sync.Mutex
	newer, older map[answerKey]givenAnswer
}

// find returns the remembered answer to a query. The memory must be locked.
func (m *answerMemory) find(q answerKey) (givenAnswer, bool) {
	g, ok := m.newer[q]
	if !ok {
		g, ok = m.older[q]
	}
	return g, ok
}

// answerWatch follows the answers to one request.
type answerWatch struct {
	memory *answerMemory
	asked  answerKey
	had    givenAnswer
	known  bool // had.last is set
	sure   bool // the caller has had.last and no other answer
}

// Watch begins to follow a request whose caller has the answer of an index, or has none if that is 0.
func (m *answerMemory) Watch(caller string, request *url.URL, index uint64) *answerWatch {
	query := request.Query()
	query.Del("index")
	query.Del("wait")
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", caller, request.Path, query.Encode()))
	w := &answerWatch{memory: m, asked: answerKey{id, index}}
	m.mu.Lock()
	defer m.mu.Unlock()
	w.had, w.known = m.find(w.asked)
	w.sure = w.known && !w.had.varied
	return w
}

// IsNews reports whether the response computed at index differs from the caller's last response. If that is unknown,
// any response from a newer record counts as changed.
func (w *answerWatch) IsNews(index uint64, answer answerSum) bool {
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
func (w *answerWatch) Deliver(index uint64, answer answerSum) {
	m, q := w.memory, answerKey{w.asked.request, index}
	m.mu.Lock()
	defer m.mu.Unlock()
	before, ok := m.find(q)
	if m.newer == nil || len(m.newer) >= answersPerGeneration {
		m.newer, m.older = map[answerKey]givenAnswer{}, m.newer
	}
	m.newer[q] = givenAnswer{last: answer, varied: ok && (before.varied || before.last != answer)}
}
