package notify

import (
	"errors"
	"net/http"
	"slices"
)

// maxBytes keeps the conditions of a message within an entry of the record, and within what most web servers take.
const maxBytes = 400 << 10

// budget is what is left of a message's size.
type budget int

// take reports whether there is room for a notice with all its entries. The first always fits.
func (b *budget) take(key, text string) bool {
	const fields = 150
	if *b <= 0 {
		return false
	}
	*b -= budget(5*len(key) + len(text) + fields)
	return true
}

const (
	failuresPerHalving = 3
	// leastForOutage is the budget below which failures lead only if the receiver itself refuses the message.
	leastForOutage = 32 << 10
)

// sizer finds the size of message that a receiver takes.
type sizer struct {
	limit    budget
	failures int  // in a row
	isTight  bool // the receiver has called a message too large
	mayRetry bool // it did so at the last attempt, and a smaller message is possible
}

func (s *sizer) noteSuccess(m *Message) {
	step := max(s.limit, m.cost)
	if s.isTight {
		step = s.limit/8 + 1
	}
	s.limit, s.failures = min(s.limit+step, maxBytes), 0
	s.isTight = s.isTight && s.limit < maxBytes
}

func (s *sizer) noteFailure(m *Message, err error) {
	refused, isAnswer := errors.AsType[*refusal](err)
	half := max(min(s.limit, m.cost)/2, 1)
	s.failures++
	switch {
	case len(m.Notices) < 2 || m.cost == 0 || half == s.limit:
	case isAnswer && refused.status == http.StatusRequestEntityTooLarge:
		s.limit, s.isTight, s.mayRetry = half, true, refused.wait <= 0
	case s.failures%failuresPerHalving != 0:
	case half >= leastForOutage, isAnswer && !slices.Contains([]int{
		http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}, refused.status):
		s.limit = half
	}
}
