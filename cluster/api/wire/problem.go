package wire

import "strings"

// Problem is the response to a failed request, as application/problem+json (RFC 9457). The command line shows Title as
// the message and Details as the lines below it.
type Problem struct {
	Type    string   `json:"type" doc:"urn:novaplan:problem: and the code"`
	Title   string   `json:"title" doc:"what went wrong, in one sentence"`
	Status  int      `json:"status" doc:"HTTP status code"`
	Detail  string   `json:"detail,omitempty" doc:"the details as one text"`
	Code    string   `json:"code" doc:"an enumerated reason, for programs"`
	Details []string `json:"details,omitempty" doc:"what to do about it, a line each"`
	Request string   `json:"request_id,omitempty" doc:"id of the request, also in the server's log"`
	// Plan is the current plan, if an approval was refused as stale.
	Plan *Plan `json:"plan,omitempty" doc:"of a stale approval: the plan as it is now, with its base"`
	// Diagnostics lists all mistakes of a spec that was sent as files.
	Diagnostics []Diagnostic `json:"diagnostics,omitempty" doc:"of a spec that was sent as files: all its mistakes"`
}

// ProblemOf returns e as a response with the given status and request id.
func ProblemOf(e *Error, status int, request string) *Problem {
	return &Problem{
		Type: "urn:novaplan:problem:" + e.Code, Title: e.Message, Status: status, Detail: strings.Join(e.Detail, "\n"),
		Code: e.Code, Details: e.Detail, Request: request,
	}
}

// Err converts the problem to an Error.
func (p *Problem) Err() *Error { return &Error{Code: p.Code, Message: p.Title, Detail: p.Details} }

// Error returns the title.
func (p *Problem) Error() string { return p.Title }

// GetStatus returns the HTTP status.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType returns the media type of problems, regardless of the negotiated type.
func (p *Problem) ContentType(string) string { return "application/problem+json" }
