package notify

import (
	"bytes"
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
)

// Webhook posts messages as JSON, signed by the scheme of Standard Webhooks.
type Webhook struct {
	URL           string   // a secret, for chat tools
	Keys          [][]byte // each one signs, so that they can be rotated
	Authorization string
	CAs           *x509.CertPool // nil for the system's
}

// Send implements Transport. It follows no redirect, which would lose the body or hand it to somebody else.
func (w *Webhook) Send(ctx context.Context, m *Message) error {
	body, now := m.encode(), strconv.FormatInt(time.Now().Unix(), 10)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is malformed")
	}
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"novaplan"},
		"Webhook-Id": {m.ID}, "Webhook-Timestamp": {now},
	}
	if len(w.Keys) > 0 {
		req.Header.Set("Webhook-Signature", w.sign(m.ID, now, body))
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
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 { // The body may quote the request, so it stays out of the log.
		return fmt.Errorf("%s answered %d %s", req.URL.Host, resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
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
