package problem

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// NotLeaderError is implemented by the errors that the record returns when this member isn't the leader.
type NotLeaderError interface {
	error
	LeaderKnown() bool
}

// AsError returns err in wire form, with the code that fits its type.
func AsError(err error) *wire.Error {
	if already, ok := errors.AsType[*wire.Error](err); ok {
		return already
	}
	if problem, ok := errors.AsType[*wire.Problem](err); ok {
		return problem.Err()
	}
	e := &wire.Error{Code: wire.CodeFailed, Message: err.Error()}
	var refused *state.Refusal
	var notLeader NotLeaderError
	var blocked blockedError
	switch {
	case errors.As(err, &blocked) && blocked.Blocker().Code == plan.CodeQuota:
		e.Code, e.Detail = wire.CodeOverQuota, blocked.Blocker().Detail
	case errors.As(err, &blocked):
		e.Code = wire.CodeRefused
	case errors.As(err, new(tooLargeError)):
		e.Code = wire.CodeTooLarge
	case errors.As(err, &refused) && refused.Code == state.Unknown:
		e.Code = wire.CodeNotFound
	case errors.As(err, &refused) && refused.Code == state.OverQuota:
		e.Code = wire.CodeOverQuota
	case errors.As(err, &refused):
		e.Code = wire.CodeRefused
	case errors.As(err, new(planner.NothingLeftError)):
		e.Code = wire.CodeInvalid
	case errors.As(err, new(*state.LevelError)):
		e.Code = wire.CodeOldMember
		e.Detail = []string{"Upgrade all servers. `novaplan operator raft list` shows their versions."}
	case errors.As(err, &notLeader) && notLeader.LeaderKnown():
		e.Code = wire.CodeUnavailable
	case errors.As(err, &notLeader):
		e.Code = wire.CodeNoLeader
	case errors.As(err, new(interface{ HostTimedOut() })): // The request itself is in time.
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		e.Code = wire.CodeCanceled
	}
	return e
}

// From returns err as the response to the request with the given id.
func From(err error, request string) *wire.Problem {
	if already, ok := errors.AsType[*wire.Problem](err); ok {
		already.Request = request
		return already
	}
	e := AsError(err)
	status := statusOf(e.Code)
	if errors.As(err, new(planner.NothingLeftError)) {
		status = http.StatusUnprocessableEntity
	}
	return wire.ProblemOf(e, status, request)
}

func statusOf(code string) int {
	switch code {
	case wire.CodeInvalid:
		return http.StatusBadRequest
	case wire.CodeNotFound:
		return http.StatusNotFound
	case wire.CodeReadOnly, wire.CodeBusy, wire.CodeRefused, wire.CodeStale, wire.CodeConflict, wire.CodeOldMember,
		wire.CodeOverQuota:
		return http.StatusConflict
	case wire.CodeUnauthorized:
		return http.StatusUnauthorized
	case wire.CodeForbidden:
		return http.StatusForbidden
	case wire.CodeWrongMethod:
		return http.StatusMethodNotAllowed
	case wire.CodeTooMany:
		return http.StatusTooManyRequests
	case wire.CodeTooLarge:
		return http.StatusRequestEntityTooLarge
	case wire.CodeTooSlow:
		return http.StatusRequestTimeout
	case wire.CodeNoLeader, wire.CodeUnavailable, wire.CodeOverloaded:
		return http.StatusServiceUnavailable
	case wire.CodeCompacted:
		return http.StatusGone
	}
	return http.StatusInternalServerError
}

// Write responds with err. It is for code that can't return an error to huma.
func Write(w http.ResponseWriter, err error, request string) {
	p := From(err, request)
	w.Header().Set("Content-Type", p.ContentType(""))
	if p.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", challenge)
	}
	SetRetryAfter(w.Header(), err)
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client has disconnected
}

// FromHuma converts an error that huma itself found in the request with the given id.
func FromHuma(model *huma.ErrorModel, request string) *wire.Problem {
	e := &wire.Error{Code: wire.CodeInvalid, Message: model.Detail}
	switch model.Status {
	case http.StatusRequestEntityTooLarge:
		e.Code = wire.CodeTooLarge
	case http.StatusInternalServerError:
		e.Code = wire.CodeBug
	}
	for _, d := range model.Errors {
		for line := range strings.Lines(d.Message) {
			line = strings.TrimSuffix(line, "\n")
			if d.Location != "" && !strings.HasPrefix(line, d.Location) {
				line = d.Location + ": " + line
			}
			e.Detail = append(e.Detail, line) // without d.Value, which may be a secret
		}
	}
	return wire.ProblemOf(e, model.Status, request)
}

// blockedError is implemented by the error with which a controller refuses a plan that has a blocking error.
type blockedError interface {
	error
	Blocker() plan.Message
}

// tooLargeError is implemented by the error that the record returns for a command beyond the size of a log entry.
type tooLargeError interface {
	error
	TooLarge() bool
}

// NoLeader returns the error for a request that no leader can serve. The cause err may be nil.
func NoLeader(err error) error {
	e := &wire.Error{
		Code:    wire.CodeNoLeader,
		Message: "no leader answers: an election is under way, or most members can't be reached",
		Detail:  []string{"Try again in a moment. `novaplan operator raft list` shows which members answer."},
	}
	if err != nil {
		e.Detail = append(e.Detail, err.Error())
	}
	return e
}
