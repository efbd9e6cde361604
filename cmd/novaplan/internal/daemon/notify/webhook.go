package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// Webhook posts messages, signed by the scheme of Standard Webhooks.
type Webhook struct {
	URL           string   // a secret, for chat tools
	Format        string   // one of Formats; "" is DefaultFormat
	Method        string   // "" is POST; a GET has no body
	Keys          [][]byte // each one signs, so that they can be rotated
	Authorization string
	CAs           *x509.CertPool // nil for the system's
}

// A receiver that asks for a short pause gets the message again within the same attempt, a few times.
const (
	shortRetryAfter = 10 * time.Second
	quickRetries    = 2
)

// Send implements Transport.
func (w *Webhook) Send(ctx context.Context, m *Message) error {
	header := http.Header{"Content-Type": {"application/json"}, "User-Agent": {"novaplan"}, "Webhook-Id": {m.ID}}
	body := m.encode()
	if f, ok := formats[w.Format]; ok {
		body = f.encode(m, header)
	}
	mayBeMattermost := false
	if at, err := url.Parse(w.URL); err == nil && w.Format == "" {
		mayBeMattermost = guessFormat(at) == "mattermost"
	}
	for try := 0; ; try++ {
		err := w.post(ctx, header.Clone(), body)
		refused, ok := errors.AsType[*refusal](err)
		deadline, limited := ctx.Deadline()
		switch {
		case !ok || try == quickRetries:
			return err
		case refused.wait >= 0 && refused.wait <= shortRetryAfter && (!limited || refused.wait < time.Until(deadline)):
			if loop.Sleep(ctx, refused.wait) != nil {
				return err
			}
		case refused.wait < 0 && refused.isAboutBody() && mayBeMattermost:
			body, mayBeMattermost = withAttachment(body), false
		default:
			return err
		}
	}
}

// withAttachment adds a field to novaplan's own JSON for Mattermost, which refuses that because of its type unless it
// has an attachment. No field changes, so any other receiver gets what it expects.
func withAttachment(body []byte) []byte {
	return append([]byte(`{"attachments":[{"fallback":"novaplan","footer":"novaplan"}],`), body[1:]...)
}

// post makes one request. It follows no redirect, which would lose the body or hand it to somebody else.
func (w *Webhook) post(ctx context.Context, header http.Header, body []byte) error {
	if w.Method == http.MethodGet {
		body = nil
		header.Del("Content-Type")
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(w.Method, http.MethodPost), w.URL, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is malformed")
	}
	now := strconv.FormatInt(time.Now().Unix(), 10)
	req.Header = header
	req.Header.Set("Webhook-Timestamp", now)
	if len(w.Keys) > 0 {
		req.Header.Set("Webhook-Signature", w.sign(header.Get("Webhook-Id"), now, body))
	}
	if w.Authorization != "" {
		req.Header.Set("Authorization", w.Authorization)
	} else if login := req.URL.User; login != nil {
		password, _ := login.Password()
		req.SetBasicAuth(login.Username(), password)
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: w.CAs}, DisableKeepAlives: true,
		MaxResponseHeaderBytes: maxAnswer,
	}
	defer transport.CloseIdleConnections() // This also ends a handshake that hangs.
	resp, err := transport.RoundTrip(req)  // Unlike those of a client, its errors don't quote the URL.
	if err != nil {
		return adviseOnTLS(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return w.readRefusal(req.URL, resp)
	}
	return nil
}

// adviseOnTLS names the setting that helps with a certificate of an unknown authority.
func adviseOnTLS(err error) error {
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("%w; if the authority is your own, name its certificate in ca_file", err)
	}
	return err
}

// maxAnswer bounds the bytes that are read from a receiver.
const maxAnswer = 256 << 10

func (w *Webhook) sign(id, timestamp string, body []byte) string {
	var all []string
	for _, key := range w.Keys {
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
		all = append(all, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return strings.Join(all, " ")
}

// SetURL checks and sets the URL.
func (w *Webhook) SetURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" {
		return errors.New("want one URL that begins with https:// or http://")
	}
	w.URL = text
	return nil
}

// SetSecrets sets the keys from a text with one secret on each line.
func (w *Webhook) SetSecrets(text string) error {
	const least = 24
	for secret := range strings.FieldsSeq(text) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) < least {
			return fmt.Errorf("want %d bytes or more in base64, as from: echo whsec_$(openssl rand -base64 32)", least)
		}
		w.Keys = append(w.Keys, key)
	}
	return nil
}
