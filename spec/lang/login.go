package lang

import (
	"bytes"
	neturl "net/url"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// urlField reads a string that may be a URL with a login. Such a URL may be sensitive, since its login is kept secret.
// A sensitive URL with a query is refused, because the secret could be in the query, which is shown.
func urlField[T any](name string, at func(*T) *string) field[T] {
	f := textField(name, at)
	readText := f.set
	f.set = func(a *arg, dst *T) {
		v, ok := a.evaluate()
		if !ok {
			return
		}
		if a.skipUnset(v) {
			*at(dst) = unsetURL
			return
		}
		v, marks := v.Unmark()
		if v.Type() != cty.String || !hasLogin(v) {
			readText(a, dst)
			return
		}
		url := strings.TrimSpace(v.AsString())
		exposed := len(marks) > 0 && a.sensitiveAfterLogin()
		a.refs = nil // A diagnostic would show their values.
		_, err := neturl.Parse(url)
		switch {
		case err != nil, spec.WithoutLogins(url) == url && spec.IsURL(url):
			a.invalid("This is no valid URL. Special characters in a password are written with %%: %%2F for /, " +
				"%%20 for a space.")
		case exposed, len(marks) > 0 && (!spec.IsURL(url) || strings.ContainsAny(url, "?#")):
			readText(a, dst) // This refuses the sensitive value.
		default:
			*at(dst) = url
		}
	}
	return f
}

// sensitiveAfterLogin reports whether a template interpolates a sensitive value after the @ of its URL, where it would
// be shown.
func (a *arg) sensitiveAfterLogin() bool {
	template, ok := a.expr.(*hclsyntax.TemplateExpr)
	if !ok {
		return false
	}
	for _, part := range slices.Backward(template.Parts) {
		v, _ := a.ev.evaluate(part, a.context())
		v, marks := v.Unmark()
		if v.Type() == cty.String && v.IsKnown() && strings.Contains(v.AsString(), "@") {
			return false
		}
		if len(marks) > 0 {
			return true
		}
	}
	return false
}

// hasLogin reports whether there is a URL with a login anywhere in a value without marks.
func hasLogin(v cty.Value) bool {
	for _, part := range cty.DeepValues(v) {
		if part.Type() == cty.String && part.IsKnown() && !part.IsNull() {
			if text := part.AsString(); string(maskLogins([]byte(text))) != text {
				return true
			}
		}
	}
	return false
}

var (
	// writtenLogin matches the login of a URL. It also matches passwords whose characters make the URL invalid, because
	// that is when a diagnostic quotes it.
	writtenLogin = lazy.Regexp(`(?i)://([^/:\s"\[]*:[^"\n]*)@|https?://([^/?#\s"]+)@`)
	// noLogin matches the false positives of writtenLogin: a host with a port and path, or an interpolated login.
	noLogin = lazy.Regexp(`^[^:]*:\d+[/?]|^([^:]*:)?\$\{[^}]*\}$`)
)

// maskLogins replaces each byte of a login by an asterisk, which preserves offsets.
func maskLogins(text []byte) []byte {
	if bytes.IndexByte(text, '@') < 0 {
		return text
	}
	masked := bytes.Clone(text)
	for _, match := range writtenLogin().FindAllSubmatchIndex(text, -1) {
		if login := masked[max(match[2], match[4]):max(match[3], match[5])]; !noLogin().Match(login) {
			copy(login, bytes.Repeat([]byte("*"), len(login)))
		}
	}
	return masked
}

// maskLoginsInRange is maskSecrets for a part of a file, which may begin or end inside of a login.
func maskLoginsInRange(file []byte, start, end int) []byte {
	const longestLogin = 8 << 10
	from := max(0, start-longestLogin)
	return maskSecrets(file[from:min(len(file), end+longestLogin)])[start-from : end-from]
}

func maskText(text string) string { return string(maskSecrets([]byte(text))) }
