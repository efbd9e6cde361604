package notify

import (
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

const password = "hunter2"

func oddMessage() *Message {
	m := Sender{Fleet: "prod"}.newMessage()
	m.add(Notice{Kind: "frozen", Subject: "instance.größe", Text: "<!channel> @all\r\nBcc: x@example.org\r\n.\r\n$(id)"})
	m.seal()
	return m
}

// wantError checks an error for a text, and for the password. No error has the text "<nil>".
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, password) {
		t.Fatalf("got %v, want %s", err, want)
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", tooltest.ReserveAddress())
	wantError(t, err, "<nil>")
	t.Cleanup(func() { l.Close() })
	return l
}

func serveTLS(t *testing.T, handle http.HandlerFunc) (*httptest.Server, *x509.CertPool) {
	server, cas := httptest.NewTLSServer(handle), x509.NewCertPool()
	t.Cleanup(server.Close)
	cas.AddCert(server.Certificate())
	return server, cas
}

// The expected signature is from: printf 'msg_1.1700000000.{}' | openssl dgst -sha256 -hmac KEY -binary | base64.
func TestSignature(t *testing.T) {
	w, secret := &Webhook{}, base64.StdEncoding.EncodeToString([]byte("a key of twenty-four bytes or more"))
	wantError(t, w.SetSecrets("whsec_"+secret+"\n"+secret), "<nil>")
	const want = "v1,0s1GSw40pg0Y4d9bwyHlYkYGGVML+EyzbDz/+ugrh0A="
	if got := w.sign("msg_1", "1700000000", []byte("{}")); got != want+" "+want {
		t.Error(got)
	}
}

func TestWebhook(t *testing.T) {
	w := &Webhook{Keys: [][]byte{[]byte("key")}, Authorization: "Bearer " + password}
	server, cas := serveTLS(t, func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var got struct{ ID, Text string }
		if h := r.Header.Get; json.Unmarshal(body, &got) != nil || h("webhook-id") != got.ID ||
			h("webhook-signature") != w.sign(got.ID, h("webhook-timestamp"), body) ||
			h("Authorization") != w.Authorization || !strings.Contains(got.Text, "größe: &lt;!channel> @\u200ball") {
			t.Errorf("%v\n%s", r.Header, body)
		}
		switch r.URL.Path {
		case "/busy":
			http.Error(out, r.URL.String(), http.StatusServiceUnavailable)
		case "/moved":
			http.Redirect(out, r, "/ok", http.StatusFound)
		}
	})
	w.CAs = cas
	for path, want := range map[string]string{"/ok": "<nil>", "/busy": "answered 503", "/moved": "answered 302"} {
		w.URL = server.URL + path + "?" + password
		wantError(t, w.Send(t.Context(), oddMessage()), want)
	}
	w.CAs = nil
	wantError(t, w.Send(t.Context(), oddMessage()), "certificate")
}

func TestReceiversThatAreSlowOrDown(t *testing.T) {
	l := listen(t) // It never answers.
	at := l.Addr().String()
	all := []Transport{
		&Webhook{URL: "http://" + at + "/" + password}, &Webhook{URL: "https://ops:" + password + "@" + at},
		&Mail{Server: at, Security: StartTLS}, &Mail{Server: at, Security: ImplicitTLS},
	}
	for _, way := range all {
		r := Receiver{Timeout: 50 * time.Millisecond, Transport: way}
		wantError(t, r.SendTest(t.Context(), Sender{}), "timeout")
	}
	l.Close()
	for _, way := range all {
		wantError(t, way.Send(t.Context(), oddMessage()), "dial tcp")
	}
}

// serveSMTP serves one connection, and returns the mail that it has accepted.
func serveSMTP(l net.Listener, secure *tls.Config, offers string) (accepted string) {
	conn, err := l.Accept()
	if err != nil {
		return ""
	}
	defer conn.Close()
	c := textproto.NewConn(conn)
	ask := func(answer string) string {
		_ = c.PrintfLine("%s", answer)
		line, _ := c.ReadLine()
		return line
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	for answer := "220 ready"; ; {
		line := ask(answer)
		if line == "STARTTLS" {
			_ = c.PrintfLine("220 go on")
			c = textproto.NewConn(tls.Server(conn, secure))
			line, _ = c.ReadLine()
		}
		switch answer = "250 ok"; {
		case line == "":
			return accepted
		case strings.HasPrefix(line, "EHLO") && !strings.Contains(line, "."):
			answer = "504 5.5.2 need a full name"
		case strings.HasPrefix(line, "MAIL") && offers == "MUST":
			answer = "530 5.7.0 not yet"
		case strings.HasPrefix(line, "EHLO"):
			answer = "250-hello\r\n250-" + strings.ReplaceAll(offers, ",", "\r\n250-") + "\r\n250 HELP"
		case line == "AUTH PLAIN "+encode("\x00ops\x00"+password),
			line == "AUTH LOGIN" && ask("334 VXNlcg==") == encode("ops") && ask("334 UGFzcw==") == encode(password):
			answer = "235 welcome"
		case line == "AUTH CRAM-MD5" && ask("334 "+encode("<1@a>")) == encode("ops "+cramDigest("<1@a>")):
			answer = "235 welcome"
		case strings.HasPrefix(line, "AUTH"):
			answer = "535 5.7.139 not with " + password
		case strings.Contains(line, "<gone@"):
			answer = "550 unknown"
		case strings.Contains(line, "<later@"):
			answer = "450 try again"
		case line == "DATA":
			_ = c.PrintfLine("354 go on")
			data, _ := c.ReadDotBytes()
			accepted = string(data)
		}
	}
}

func cramDigest(challenge string) string {
	mac := hmac.New(md5.New, []byte(password))
	mac.Write([]byte(challenge))
	return fmt.Sprintf("%x", mac.Sum(nil))
}

func TestHeloName(t *testing.T) {
	for _, c := range [][3]string{
		{"np1.example.org", "10.0.0.1", "np1.example.org"}, {"np1", "10.0.0.1", "[10.0.0.1]"},
		{"np_1.lan", "fe80::1", "[IPv6:fe80::1]"}, {"localhost.localdomain", "::ffff:10.0.0.1", "[10.0.0.1]"},
	} {
		if got := heloName(c[0], &net.TCPAddr{IP: net.ParseIP(c[1]), Port: 1}); got != c[2] {
			t.Errorf("%v: %s", c, got)
		}
	}
}

func TestMail(t *testing.T) {
	web, cas := serveTLS(t, nil) // for its certificate
	for name, c := range map[string]struct {
		security, offers, user, to, want string
		cas                              *x509.CertPool
		arrives                          bool
	}{
		"starttls":       {StartTLS, "STARTTLS,AUTH PLAIN", "ops", "a b", "<nil>", cas, true},
		"tls and LOGIN":  {ImplicitTLS, "AUTH LOGIN", "ops", "a", "<nil>", cas, true},
		"no starttls":    {StartTLS, "AUTH PLAIN", "ops", "a", "does not support STARTTLS", cas, false},
		"unknown CA":     {StartTLS, "STARTTLS", "", "a", "ca_file", nil, false},
		"wrong login":    {ImplicitTLS, "AUTH PLAIN", "eve", "a", "5.7.139 not with", cas, false},
		"CRAM-MD5":       {ImplicitTLS, "AUTH CRAM-MD5", "ops", "a", "<nil>", cas, true},
		"only OAuth":     {ImplicitTLS, "AUTH XOAUTH2", "ops", "a", "offers no login by PLAIN", cas, false},
		"no login there": {ImplicitTLS, "SIZE", "ops", "a", "does not support SMTP AUTH", cas, false},
		"login wanted":   {ImplicitTLS, "MUST", "", "a", "wants username", cas, false},
		"TLS wanted":     {PlainText, "MUST", "", "a", "wants security", nil, false},
		"one is gone":    {PlainText, "SIZE", "", "gone a", errPartly.Error(), nil, true},
		"all are gone":   {PlainText, "SIZE", "", "gone", "550", nil, false},
		"greylisted":     {PlainText, "SIZE", "", "a later", "450", nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			l, accepted, m := listen(t), make(chan string, 1), oddMessage()
			if c.security == ImplicitTLS {
				l = tls.NewListener(l, web.TLS)
			}
			go func() { accepted <- serveSMTP(l, web.TLS, c.offers) }()
			s := &Mail{Server: l.Addr().String(), Security: c.security, CAs: c.cas, Username: c.user,
				Password: password, From: &mail.Address{Address: "novaplan@example.org"}}
			for to := range strings.FieldsSeq(c.to) {
				s.To = append(s.To, &mail.Address{Address: to + "@example.org"})
			}
			wantError(t, s.Send(t.Context(), m), c.want)
			got, err := mail.ReadMessage(strings.NewReader(<-accepted))
			if (err == nil) != c.arrives {
				t.Fatalf("%v, %v", got, err)
			} else if !c.arrives {
				return
			}
			subject, _ := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
			body, _ := io.ReadAll(quotedprintable.NewReader(got.Body))
			if subject != m.title() || got.Header.Get("Bcc") != "" || string(body) != m.text(1000)+"\n" {
				t.Errorf("%v\n%s", got.Header, body)
			}
		})
	}
}

func TestCommand(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the scripts need sh")
	}
	file, m := filepath.Join(t.TempDir(), "a $name"), oddMessage()
	script := func(text string) *Command { return &Command{Program: "/bin/sh", Args: []string{"-c", text, file}} }
	wantError(t, script(`cat >"$0"; mkfifo "$0.pipe"`).Send(t.Context(), m), "<nil>")
	if got, _ := os.ReadFile(file); string(got) != string(m.encode()) {
		t.Errorf("it read %s", got)
	}
	err := script(`seq 100000 >&2; echo no modem >&2; exit 3`).Send(t.Context(), m)
	if wantError(t, err, "no modem"); len(err.Error()) > 1000 {
		t.Errorf("an error of %d bytes", len(err.Error()))
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error)
	go func() { ended <- script(`(sleep 60; echo survived) >"$0.pipe" & wait`).Send(ctx, m) }()
	pipe, err := os.Open(file + ".pipe")
	wantError(t, err, "<nil>")
	defer pipe.Close()
	cancel()
	wantError(t, <-ended, "killed")
	if said, _ := io.ReadAll(pipe); len(said) > 0 {
		t.Errorf("the script's child has %s", said)
	}
}

func TestHeartbeatByGet(t *testing.T) {
	server, cas := serveTLS(t, func(out http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.ContentLength != 0 || r.URL.Query().Get("status") != "up" {
			http.NotFound(out, r)
		}
	})
	w := &Webhook{URL: server.URL + "/api/push/token?status=up", Method: http.MethodGet, CAs: cas}
	if err := w.Send(t.Context(), &Message{Notices: []Notice{{Kind: heartbeat}}}); err != nil {
		t.Error(err)
	}
}
