package external

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/spec"
)

// maxReason is the length in bytes to which a text of an external scheduler is cut.
const maxReason = 200

// reply is the body of a response. A weight is a pointer so that null isn't taken for 0.
type reply struct {
	Answers []struct {
		ID      string              `json:"id"`
		Reject  map[string]string   `json:"reject"`
		Weights map[string]*float64 `json:"weights"`
	} `json:"answers"`
}

// ReadReply decodes the response to a call, and returns one answer for each question. It is strict, because a
// misspelled field or host name would otherwise accept a host that was meant to be rejected.
func (c *Call) ReadReply(body []byte) ([]Answer, error) {
	decoded, err := decodeReply(body)
	if err != nil {
		return nil, err
	}
	hosts := map[string]bool{}
	for i := range c.Candidates {
		hosts[c.Candidates[i].Name] = true
	}
	answers := make([]Answer, len(c.Requests))
	for _, given := range decoded.Answers {
		at := slices.IndexFunc(c.Requests, func(q Question) bool { return q.ID == given.ID })
		if at < 0 {
			return nil, fmt.Errorf("it answers the id %.40q, which wasn't asked", given.ID)
		}
		block := c.Requests[at].Block
		if answers[at].ID != "" {
			return nil, fmt.Errorf("it answers twice for %s", block)
		}
		answers[at], err = newAnswer(given.ID, given.Reject, given.Weights, hosts)
		if err != nil {
			return nil, fmt.Errorf("for %s %w", block, err)
		}
	}
	if at := slices.IndexFunc(answers, func(a Answer) bool { return a.ID == "" }); at >= 0 {
		return nil, fmt.Errorf("it has no answer for %s (id %s)", c.Requests[at].Block, c.Requests[at].ID)
	}
	return answers, nil
}

func decodeReply(body []byte) (r reply, err error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&r)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return r, fmt.Errorf("its reply has a JSON %s at byte %d, which doesn't fit %q",
			Printable(wrong.Value), wrong.Offset, wrong.Field)
	}
	if err != nil {
		return r, fmt.Errorf(`its reply isn't JSON of the form {"answers": [...]}: %s`,
			Printable(strings.TrimPrefix(err.Error(), "json: ")))
	}
	if _, err := decoder.Token(); err != io.EOF {
		return r, errors.New("its reply goes on after the end of the JSON")
	}
	return r, nil
}

func newAnswer(
	id string, reject map[string]string, weights map[string]*float64, hosts map[string]bool,
) (Answer, error) {
	a := Answer{ID: id, Reject: map[string]string{}, Weights: map[string]float64{}}
	for _, host := range slices.Sorted(maps.Keys(reject)) {
		if !hosts[host] {
			return a, fmt.Errorf("it rejects %.80q, which is no candidate", host)
		}
		a.Reject[host] = Printable(reject[host])
		if a.Reject[host] == "" {
			return a, fmt.Errorf("it rejects host %s without a reason", Printable(host))
		}
	}
	for _, host := range slices.Sorted(maps.Keys(weights)) {
		switch w := weights[host]; {
		case !hosts[host]:
			return a, fmt.Errorf("it weighs %.80q, which is no candidate", host)
		case w == nil:
			return a, fmt.Errorf("it gives host %s the weight null", Printable(host))
		case math.Abs(*w) > spec.MaxRawWeight:
			return a, fmt.Errorf("it gives host %s the weight %g, outside -1e15 to 1e15", Printable(host), *w)
		default:
			a.Weights[host] = *w
		}
	}
	return a, nil
}

// Printable returns a text that is somebody else's as one short line, without anything that a terminal would act on.
func Printable(text string) string {
	if len(text) > maxReason {
		text = strings.ToValidUTF8(text[:maxReason-len("...")], "") + "..."
	}
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text))
}
