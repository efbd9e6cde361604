package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
)

func setConsoleFrameOrigins(r *reader, v cty.Value) error {
	var mistakes []error
	for _, entry := range v.AsValueSlice() {
		if entry.IsNull() {
			return errors.New("an origin is null")
		}
		origin, err := parseFrameOrigin(entry.AsString())
		r.c.ConsoleFrameOrigins, mistakes = append(r.c.ConsoleFrameOrigins, origin), append(mistakes, err)
	}
	return errors.Join(mistakes...)
}

// policyHost matches the hosts that a Content-Security-Policy can name, apart from wildcards.
var policyHost = lazy.Regexp(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*$`)

// parseFrameOrigin returns an origin as browsers write it. The result is safe to put into a header's list.
func parseFrameOrigin(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case strings.Contains(text, "*"):
		return "", fmt.Errorf("%q: name each origin without *, because its pages could trick people into typing "+
			"on a console", text)
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil:
		return "", fmt.Errorf("%q: want the beginning of the dashboard's address, such as https://horizon.example.org",
			text)
	case strings.HasPrefix(u.Host, "[") || !policyHost().MatchString(u.Hostname()):
		return "", fmt.Errorf("%q: browsers take only an IPv4 address or a name of ASCII letters, digits, dots and "+
			"hyphens here", text)
	}
	if err := normalizeWebHost(u, text); err != nil {
		return "", err
	}
	origin := u.Scheme + "://" + u.Host
	if u.Path != "" && u.Path != "/" || strings.ContainsAny(text, "?#") {
		return "", fmt.Errorf("%q: an origin ends after the host and port: write %q", text, origin)
	}
	return origin, nil
}
