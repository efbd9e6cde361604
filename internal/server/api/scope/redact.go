package scope

import (
	"net/url"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

var (
	uriPattern     = lazy.Regexp(`[a-z][a-z0-9+]*://[^\s"',;()]*[^\s"',;():.]`)
	machinePattern = lazy.Regexp(`\[[0-9a-fA-F]*:[0-9a-fA-F:.]*\]|[\w-]+(\.[\w-]+)*`)
	guestPattern   = lazy.Regexp(`[\w-]+/(instance|volume|snapshot)(\.[\w-]+|\["[^"]*"\])(\[[^\]]*\])?`)
)

// Redactor returns a function for texts that may quote a host's error. For a confined caller it puts the names of hosts
// in place of their URIs and network addresses, and leaves out the addresses of other tenants' guests.
func (s Scope) Redactor(st state.State) func(string) string {
	if !s.Confined {
		return func(text string) string { return text }
	}
	hosts := st.Whole().Hosts
	names := sync.OnceValue(func() map[string]string { return namesOf(hosts) })
	rename := func(word string) string {
		if name, ok := names()[word]; ok {
			return name
		}
		return word
	}
	return func(text string) string {
		if text == "" {
			return ""
		}
		text = machinePattern().ReplaceAllStringFunc(uriPattern().ReplaceAllStringFunc(text, func(uri string) string {
			if name := rename(uri); name != uri || strings.HasPrefix(uri, "http") {
				return name
			}
			return "a host"
		}), rename)
		return guestPattern().ReplaceAllStringFunc(text, func(a string) string {
			if s.Owns(spec.Address(a)) {
				return a
			}
			return "a guest of another stack"
		})
	}
}

// namesOf maps the URIs of hosts, and the machines in them, to their names.
func namesOf(hosts []spec.Host) map[string]string {
	names := map[string]string{}
	for i := range hosts {
		h := &hosts[i]
		names[h.URI] = h.Name
		if u, err := url.Parse(h.URI); err == nil && u.Hostname() != "" {
			names[u.Hostname()], names["["+u.Hostname()+"]"] = h.Name, h.Name
		}
	}
	return names
}

// RedactError returns a copy of e with its texts redacted.
func (s Scope) RedactError(st state.State, e *wire.Error) *wire.Error {
	redact := s.Redactor(st)
	return &wire.Error{Code: e.Code, Message: redact(e.Message), Detail: redactAll(redact, e.Detail)}
}

// redactAll copies lines, which the planner may share.
func redactAll(redact func(string) string, lines []string) (out []string) {
	for _, line := range lines {
		out = append(out, redact(line))
	}
	return out
}
