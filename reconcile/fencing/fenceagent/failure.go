package fenceagent

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

const (
	adviceSilent = "the device doesn't answer: check its address, its power and the network to it"
	adviceLogin  = "the device gave no power state: check username and password"
)

// advice explains what agents print. It changes only the wording of a failure.
var advice = []struct{ printed, meaning string }{
	{"Timed out waiting to power", "the power didn't change: check that the user may switch it"},
	{"CERTIFICATE_VERIFY_FAILED", "the device's certificate isn't trusted: install its CA, or set ssl_insecure = true"},
	{"Connection refused", "the device refuses the connection: check ip and ipport"},
	{"timed out", adviceSilent},
	{"Unable to obtain correct plug status", adviceLogin + ", the address, and lanplus and cipher or the plug"},
	{"Expecting value", adviceLogin}, // A Redfish service has answered without JSON.
	{"Unable to get PowerState", adviceLogin + ", and systems_uri"},
}

// explain returns the error for an agent that has failed.
func (r result) explain(options map[string]string) error {
	line := cmp.Or(lastLine(r.stderr), lastLine(r.stdout))
	if line == "" { // as fence_redfish does when its login is refused
		return fmt.Errorf("%s (the agent exits with %d and says nothing)", adviceLogin, r.code)
	}
	quoted := cmp.Or(lastLine(scrub(r.stderr, options)), lastLine(scrub(r.stdout, options)))
	for _, a := range advice {
		if strings.Contains(line, a.printed) {
			return fmt.Errorf("%s (the agent says %.100q)", a.meaning, quoted)
		}
	}
	return fmt.Errorf("the agent exits with %d and says %.300q", r.code, quoted)
}

// noise matches the time of a log line, and an address in Python's memory. They would make a lasting failure look new.
var noise = lazy.Regexp(`^.*? (ERROR|WARNING): (Failed: )?| at 0x[0-9a-f]+`)

// lastLine returns the last line that says something.
func lastLine(text string) (last string) {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, "Please use '-h'") {
			last = cmp.Or(strings.TrimSpace(noise().ReplaceAllString(line, "")), last)
		}
	}
	return last
}

// scrub replaces the values of options by their names, also as a URL, a shell or Python would quote them. Any option
// may be sensitive, but a very short value is more likely a part of something else, unless it is a password.
func scrub(text string, options map[string]string) string {
	var pairs []string
	longestFirst := func(a, b string) int { return cmp.Or(len(options[b])-len(options[a]), cmp.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(options), longestFirst) {
		value := strings.TrimSpace(options[name])
		if value == "" || len(value) < 4 && !spec.IsFencePassword(name) {
			continue
		}
		escaped := strings.ReplaceAll(value, `\`, `\\`)
		for _, form := range []string{
			url.QueryEscape(value), url.PathEscape(value), strings.ReplaceAll(value, "'", `'"'"'`),
			strings.ReplaceAll(escaped, "'", `\'`), escaped, value,
		} {
			pairs = append(pairs, form, "<"+name+">")
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
