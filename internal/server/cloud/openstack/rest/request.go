package rest

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
)

// TokenHeader carries a login's token, or one of novaplan's own tokens.
const TokenHeader = "X-Auth-Token"

// Object is a JSON object in an answer. The fields of most answers depend on the microversion and the caller.
type Object = map[string]any

// Request is one request to a service.
type Request struct {
	*http.Request
	W        http.ResponseWriter
	Exchange *api.Exchange
	Cloud    *cloud.Cloud
	View     *cloud.View // nil until Authenticate
	// Version is the minor number of the microversion, for a service whose Prepare sets it.
	Version int
	// ZeroIsLimit makes limit=0 select nothing, as in Nova, instead of everything.
	ZeroIsLimit bool

	root string
}

// ScopedToken returns the token that stands for a credential in a project. The project needs no signature: it is
// checked against the credential with each request.
func ScopedToken(credential, project string) string { return credential + "." + project }

// SplitToken returns the parts of a ScopedToken. Keystone may append another dot and a scope that is no project.
func SplitToken(token string) (credential, project, scope string) {
	credential, project, _ = strings.Cut(token, ".")
	project, scope, _ = strings.Cut(project, ".")
	return credential, project, scope
}

// Authenticate admits the holder of a token, and sets View.
func (r *Request) Authenticate(token string) error {
	if token == "" {
		return cloud.Errorf(cloud.Unauthorized, "The request you have made requires authentication.")
	}
	credential, project, _ := SplitToken(token)
	caller, err := r.Exchange.VerifyToken(r.Context(), credential)
	if err != nil {
		return err
	}
	if err := r.Exchange.Admit(caller); err != nil {
		return err
	}
	r.View, err = r.Cloud.View(r.Exchange.Caller(), project, r.Exchange.RequestID())
	return err
}

// Link returns the absolute URL of a path of the service, such as "/v2.1/servers".
func (r *Request) Link(path string) string { return r.Exchange.BaseURL() + r.root + path }

// Reply writes the answer, with a body unless that is nil. It returns nil.
func (r *Request) Reply(status int, body any) error {
	if body == nil {
		r.W.WriteHeader(status)
		return nil
	}
	r.W.Header().Set("Content-Type", "application/json")
	w := r.Exchange.Paced(r.W)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
	return nil
}

// OK is Reply with status 200.
func (r *Request) OK(body any) error { return r.Reply(http.StatusOK, body) }

// Flag reports whether a query parameter is set and doesn't say false.
func (r *Request) Flag(name string) bool {
	values, ok := r.URL.Query()[name]
	if !ok {
		return false
	}
	switch strings.ToLower(values[0]) {
	case "0", "f", "false", "n", "no", "off", "none":
		return false
	}
	return true
}

// Time formats a time as most fields have it, or returns nil for the zero time.
func Time(t time.Time) any { return formatTime(t, "2006-01-02T15:04:05Z") }

// MicroTime formats a time as fields have it that come from a database: with microseconds, and without a zone.
func MicroTime(t time.Time) any { return formatTime(t, "2006-01-02T15:04:05.000000") }

func formatTime(t time.Time, layout string) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format(layout)
}

// ParseTime reads a time of a query in any of the ISO 8601 spellings that clients send. Without a zone it is UTC.
func ParseTime(name, text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateTime, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, cloud.Errorf(cloud.Invalid, "Invalid %s value: %.60q is not an ISO 8601 time.", name, text)
}

// OrNull returns nil for the empty string, which OpenStack writes as null.
func OrNull(s string) any {
	if s == "" {
		return nil
	}
	return s
}
