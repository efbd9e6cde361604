package notify

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
)

// refusal is a webhook's answer other than success.
type refusal struct {
	status int
	wait   time.Duration // what Retry-After asks for, up to longestRetryAfter; negative without that header
	text   string
}

func (r *refusal) Error() string { return r.text }

const (
	longestRetryAfter = time.Hour
	maxReason         = 300 // bytes of a receiver's words in an error
)

// readRefusal words an answer, with the receiver's reason and a way out.
func (w *Webhook) readRefusal(at *url.URL, resp *http.Response) *refusal {
	r := &refusal{status: resp.StatusCode, wait: retryAfter(resp.Header.Get("Retry-After"))}
	r.text = strings.TrimSpace(fmt.Sprintf("%s answered %d %s", at.Host, r.status, http.StatusText(r.status)))
	if body, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswer)); !strings.Contains(
		resp.Header.Get("Content-Type"), "html") && r.status/100 != 3 {
		if reason := withoutSecrets(string(body), w.secrets(at)...); reason != "" {
			r.text += ": " + reason
		}
	}
	switch {
	case r.status/100 == 3:
		r.text += "; no redirect is followed, so write the URL that it leads to"
	case r.status == http.StatusUnauthorized, r.status == http.StatusForbidden:
		r.text += "; check the token in the URL, or authorization_file"
	case r.wait >= 0:
		r.text += fmt.Sprintf("; it asks for a pause of %s", r.wait.Round(time.Second))
	case r.isAboutBody():
		r.text += "; " + w.adviseOnFormat(at)
	}
	return r
}

// isAboutBody reports whether the receiver may have wanted another format. Mattermost then answers 400 or 500.
func (r *refusal) isAboutBody() bool {
	return slices.Contains([]int{
		http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusInternalServerError,
	}, r.status)
}

// retryAfter reads the header, which has seconds or a date. It returns -1 if that is neither.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseFloat(value, 64); err == nil && seconds >= 0 {
		return time.Duration(min(seconds, longestRetryAfter.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(0, time.Until(at)), longestRetryAfter)
	}
	return -1
}

// usualURLs match the host and path of each service's webhooks.
var usualURLs = []struct {
	format  string
	pattern func() *regexp.Regexp
}{
	{"slack", lazy.Regexp(`^hooks\.slack\.com/|/slack$`)},
	{"discord", lazy.Regexp(`/api/(v\d+/)?webhooks/`)},
	{"teams", lazy.Regexp(`\.(logic\.azure|api\.powerplatform)\.com/`)},
	{"google_chat", lazy.Regexp(`^chat\.googleapis\.com/`)},
	{"telegram", lazy.Regexp(`^api\.telegram\.org/`)},
	{"mattermost", lazy.Regexp(`/hooks/[a-z0-9]+$`)},
}

// guessFormat returns the format of the service whose webhooks have such URLs, or "".
func guessFormat(at *url.URL) string {
	for _, usual := range usualURLs {
		if usual.pattern().MatchString(at.Hostname() + at.Path) {
			return usual.format
		}
	}
	return ""
}

func (w *Webhook) adviseOnFormat(at *url.URL) string {
	if guess := guessFormat(at); guess != "" && guess != w.Format {
		return fmt.Sprintf("its URL suggests format = %q in the webhook block", guess)
	}
	return "if it wants another body, set format in the webhook block to one of " + strings.Join(Formats(), ", ")
}

// secrets returns the parts of a request that an answer may quote, and that must stay out of the log.
func (w *Webhook) secrets(at *url.URL) []string {
	isBorder := func(r rune) bool { return strings.ContainsRune("/?&=: ", r) }
	password, _ := at.User.Password()
	all := []string{password}
	if at.User != nil {
		all = append(all, at.User.Username(), toBase64(at.User.Username()+":"+password))
	}
	query, _ := url.QueryUnescape(at.RawQuery)
	for _, part := range strings.FieldsFunc(
		strings.Join([]string{at.RequestURI(), at.Path, query, w.Authorization}, " "), isBorder) {
		if len(part) > len("token") && !slices.Contains([]string{"message", "messages", "webhook", "webhooks"}, part) {
			all = append(all, part)
		}
	}
	return all
}

func toBase64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// withoutSecrets returns a receiver's words as one short line, without the secrets.
func withoutSecrets(text string, secrets ...string) string {
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // One may hold another.
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return shorten(strings.Join(strings.Fields(text), " "), maxReason)
}
