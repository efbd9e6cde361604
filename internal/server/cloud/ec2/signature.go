package ec2

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	timeLayout = "20060102T150405Z"
	maxSkew    = 15 * time.Minute // between the clocks of client and server, as EC2 allows
	maxExpires = 7 * 24 * time.Hour
	maxKeyID   = 128
)

// signature is a request's signature of version 4, from its Authorization header or its query.
type signature struct {
	key, region string
	scope       []string // day, region, service and a constant
	headers     []string // the names of the signed ones
	sum         []byte
	at          time.Time
	lifetime    time.Duration
	query       url.Values // the signed query parameters
}

// parseSignature reads the signature of a request without checking it.
func parseSignature(r *http.Request) (*signature, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fail("MalformedQueryString", "The query string has a syntax error.")
	}
	s, parts := &signature{query: query, lifetime: maxSkew}, map[string]string{}
	switch header := r.Header.Get("Authorization"); {
	case header != "":
		var rest string
		parts["Algorithm"], rest, _ = strings.Cut(header, " ")
		for part := range strings.SplitSeq(rest, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
			parts[name] = value
		}
		parts["Date"], parts["Expires"] = cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date")), ""
	case query.Has("X-Amz-Signature"):
		for _, name := range []string{"Algorithm", "Credential", "SignedHeaders", "Signature", "Date", "Expires"} {
			parts[name] = query.Get("X-Amz-" + name)
		}
		query.Del("X-Amz-Signature")
	default:
		return nil, authFailure("The request has no signature of version 4. `novaplan token ec2 create` makes a key.")
	}
	if problem := s.set(parts); problem != "" {
		return nil, fail("IncompleteSignature", "The signature %s.", problem)
	}
	return s, nil
}

// set fills the signature from its named parts, or says what is wrong with them.
func (s *signature) set(parts map[string]string) (problem string) {
	credential := strings.Split(parts["Credential"], "/")
	s.key, s.scope, s.headers = credential[0], credential[1:], strings.Split(parts["SignedHeaders"], ";")
	var err error
	s.at, err = time.Parse(timeLayout, parts["Date"])
	if err != nil {
		s.at, err = http.ParseTime(parts["Date"])
	}
	switch {
	case parts["Algorithm"] != algorithm:
		return "must be made with " + algorithm
	case err != nil:
		return "needs X-Amz-Date, such as 20260131T235959Z"
	case len(s.scope) != 4 || s.scope[0] != s.at.UTC().Format("20060102") || s.scope[2] != "ec2" ||
		s.scope[3] != "aws4_request" || !isWord(s.key):
		return "needs a credential of the form KEY/DAY/REGION/ec2/aws4_request, with the day of X-Amz-Date"
	case !slices.Contains(s.headers, "host") || !isStrictlySorted(s.headers):
		return "must cover the header host, and name its headers in lower case, in order and once each"
	}
	s.region = s.scope[1]
	s.sum, err = hex.DecodeString(parts["Signature"])
	if err != nil || len(s.sum) != sha256.Size {
		return "must have 64 hex digits"
	}
	if text := parts["Expires"]; text != "" {
		seconds, err := strconv.ParseUint(text, 10, 31)
		s.lifetime = time.Duration(seconds) * time.Second
		if err != nil || s.lifetime > maxExpires {
			return "can last a week at most: X-Amz-Expires is in seconds"
		}
	}
	return ""
}

// isStrictlySorted also keeps a sender from having one long header hashed thousands of times.
func isStrictlySorted(names []string) bool {
	for i, name := range names {
		if name != strings.ToLower(name) || i > 0 && name <= names[i-1] {
			return false
		}
	}
	return true
}

// isWord reports whether a key's id is fit for the history, where failed logins name it.
func isWord(id string) bool {
	return id != "" && len(id) <= maxKeyID &&
		!strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' })
}

// checkTime refuses a signature that is too old or from the future.
func (s *signature) checkTime(now time.Time) error {
	if now.Before(s.at.Add(-maxSkew)) || now.After(s.at.Add(s.lifetime)) {
		return fail("RequestExpired", "Request has expired. It was signed at %s, and the server's time is %s.",
			s.at.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// matches reports, in constant time, whether the secret has made the signature for this request.
func (s *signature) matches(r *http.Request, body []byte, secret string) bool {
	key := []byte("AWS4" + secret)
	for _, part := range s.scope {
		key = mac(key, part)
	}
	canonical := strings.Join([]string{
		r.Method, r.URL.EscapedPath(), canonicalQuery(s.query), s.canonicalHeaders(r, len(body)),
		strings.Join(s.headers, ";"), digest(body),
	}, "\n")
	signed := []string{algorithm, s.at.UTC().Format(timeLayout), strings.Join(s.scope, "/"), digest([]byte(canonical))}
	return hmac.Equal(s.sum, mac(key, strings.Join(signed, "\n")))
}

func (s *signature) canonicalHeaders(r *http.Request, length int) string {
	var text strings.Builder
	for _, name := range s.headers {
		var values []string
		switch name {
		case "host":
			values = []string{r.Host}
		case "content-length": // A proxy may have passed the body on in chunks.
			values = []string{strconv.Itoa(length)}
		default:
			for _, value := range r.Header.Values(name) {
				values = append(values, strings.Join(strings.Fields(value), " "))
			}
		}
		text.WriteString(name + ":" + strings.Join(values, ",") + "\n")
	}
	return text.String()
}

// canonicalQuery sorts by name and then by value, so "a" comes before "a.1" although "=" comes after ".".
func canonicalQuery(query url.Values) string {
	escape := func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
	var pairs []string
	for name, values := range query {
		for _, value := range values {
			pairs = append(pairs, escape(name)+"\x00"+escape(value))
		}
	}
	slices.Sort(pairs)
	return strings.ReplaceAll(strings.Join(pairs, "&"), "\x00", "=")
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
