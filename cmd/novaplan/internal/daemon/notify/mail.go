package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"
)

// The values of Mail.Security.
const (
	StartTLS    = "starttls" // required: a server that doesn't offer it gets nothing
	ImplicitTLS = "tls"
	PlainText   = "none"
)

// Mail hands messages to an SMTP server.
type Mail struct {
	Server             string // HOST:PORT
	Security           string
	CAs                *x509.CertPool // nil for the system's
	Username, Password string
	From               *mail.Address
	To                 []*mail.Address
}

// Send implements Transport.
func (s *Mail) Send(ctx context.Context, m *Message) error {
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", s.Server)
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	c, err := s.greet(limitedConn{raw, io.LimitReader(raw, maxAnswer)})
	if err == nil && s.Username != "" {
		err = c.Auth(&login{Mail: s})
		if answer, ok := errors.AsType[*textproto.Error](err); ok { // Its text may quote the password.
			err = fmt.Errorf("the login of %s was refused with code %d", s.Username, answer.Code)
		}
	}
	if err == nil {
		err = s.submit(c, m)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Server, err)
	}
	return nil
}

type limitedConn struct {
	net.Conn
	limited io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.limited.Read(p) }

func (s *Mail) greet(conn net.Conn) (*smtp.Client, error) {
	host, _, _ := net.SplitHostPort(s.Server)
	secure := &tls.Config{ServerName: host, RootCAs: s.CAs}
	if s.Security == ImplicitTLS {
		conn = tls.Client(conn, secure)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, err
	}
	self, _ := os.Hostname()
	if err := c.Hello(cmp.Or(self, "localhost")); err != nil || s.Security != StartTLS {
		return c, err
	}
	if offered, _ := c.Extension("STARTTLS"); !offered {
		return nil, errors.New(`it doesn't offer STARTTLS; for a relay that you trust, write security = "none"`)
	}
	return c, c.StartTLS(secure)
}

// submit sends the mail. A recipient who is refused for good doesn't keep it from the others.
func (s *Mail) submit(c *smtp.Client, m *Message) error {
	if err := c.Mail(s.From.Address); err != nil {
		return fmt.Errorf("from %s: %w", s.From.Address, err)
	}
	var refused []error
	for _, to := range s.To {
		if err := c.Rcpt(to.Address); err != nil {
			refused = append(refused, fmt.Errorf("to %s: %w", to.Address, err))
			answer, ok := errors.AsType[*textproto.Error](err)
			if !ok || answer.Code < 500 || len(refused) == len(s.To) {
				return errors.Join(refused...)
			}
		}
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = w.Write(s.compose(m))
	if err = cmp.Or(err, w.Close()); err != nil {
		return err
	}
	_ = c.Quit() // The server has accepted the mail.
	if len(refused) > 0 {
		return fmt.Errorf("%w: %w", errPartly, errors.Join(refused...))
	}
	return nil
}

func (s *Mail) compose(m *Message) []byte {
	var to []string
	for _, a := range s.To {
		to = append(to, a.String())
	}
	title := strings.ReplaceAll(m.title(), "=?", "= ?") // A reader would decode what looks like an encoded word.
	var b bytes.Buffer
	for _, line := range []string{
		"From: " + s.From.String(),
		"To: " + strings.Join(to, ",\r\n "),
		"Subject: " + strings.ReplaceAll(mime.QEncoding.Encode("utf-8", title), "?= =?", "?=\r\n =?"),
		"Date: " + m.Timestamp.Format(time.RFC1123Z),
		"Message-ID: <" + m.ID + s.From.Address[strings.LastIndex(s.From.Address, "@"):] + ">",
		"Auto-Submitted: auto-generated",
		"MIME-Version: 1.0",
		"Content-Type: text/plain; charset=utf-8",
		"Content-Transfer-Encoding: quoted-printable",
		"",
	} {
		b.WriteString(line + "\r\n")
	}
	body := quotedprintable.NewWriter(&b)
	fmt.Fprintln(body, m.text(math.MaxInt))
	body.Close()
	return b.Bytes()
}

// login authenticates by PLAIN, or by LOGIN, which package smtp lacks.
type login struct {
	*Mail
	answers []string
}

// Start implements smtp.Auth.
func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	switch {
	case !server.TLS:
		return "", nil, errors.New("a password is sent only over TLS")
	case slices.Contains(server.Auth, "PLAIN"):
		return "PLAIN", []byte("\x00" + l.Username + "\x00" + l.Password), nil
	case slices.Contains(server.Auth, "LOGIN"):
		l.answers = []string{l.Username, l.Password}
		return "LOGIN", nil, nil
	}
	return "", nil, errors.New("it offers neither AUTH PLAIN nor AUTH LOGIN")
}

// Next implements smtp.Auth.
func (l *login) Next(_ []byte, more bool) (answer []byte, err error) {
	if !more {
		return nil, nil
	}
	if len(l.answers) == 0 {
		return nil, errors.New("it asks for more than a name and a password")
	}
	answer, l.answers = []byte(l.answers[0]), l.answers[1:]
	return answer, nil
}
