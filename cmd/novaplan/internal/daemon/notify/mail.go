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
	"net/netip"
	"net/smtp"
	"net/textproto"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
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
	HeloName           string         // "" for the default of heloName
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
		if answer, ok := errors.AsType[*textproto.Error](err); ok {
			err = fmt.Errorf("the login of %s was refused with code %d: %s", s.Username, answer.Code, withoutSecrets(
				answer.Msg, s.Password, toBase64(s.Password), toBase64("\x00"+s.Username+"\x00"+s.Password)))
		}
	}
	if err == nil {
		err = s.submit(c, m)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Server, s.advise(err))
	}
	return nil
}

// errNoGreeting is how a port looks that expects TLS at once.
var errNoGreeting = errors.New(`it sent no greeting; if its port begins with TLS, write security = "tls"`)

// advise adds the setting of the mail block that may help.
func (s *Mail) advise(err error) error {
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain && s.Security == ImplicitTLS {
		return fmt.Errorf(`%w; if its port begins without TLS, write security = "starttls"`, err)
	}
	answer, ok := errors.AsType[*textproto.Error](err)
	switch {
	case !ok:
		return adviseOnTLS(err)
	case answer.Code == 530 && s.Security == PlainText:
		return fmt.Errorf(`%w; it wants security = "starttls", and perhaps username and password_file`, err)
	case answer.Code == 530 && s.Username == "":
		return fmt.Errorf("%w; it wants username and password_file in the mail block", err)
	case answer.Code == 501, answer.Code == 504:
		return fmt.Errorf("%w; if this is about the name in HELO, set helo_name in the mail block", err)
	}
	return err
}

var fullName = lazy.Regexp(`^([a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?\.)+[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$`)

// heloName returns how a machine introduces itself. RFC 5321 wants its full name, or else its address in brackets.
func heloName(hostname string, local net.Addr) string {
	at, err := netip.ParseAddrPort(local.String())
	switch ip := at.Addr().Unmap().WithZone(""); {
	case err != nil, fullName().MatchString(hostname) && !strings.HasSuffix(hostname, ".localdomain"):
		return cmp.Or(hostname, "localhost")
	case ip.Is4():
		return "[" + ip.String() + "]"
	default:
		return "[IPv6:" + ip.String() + "]"
	}
}

// SetHeloName checks and sets HeloName.
func (s *Mail) SetHeloName(name string) error {
	if !regexp.MustCompile(`^([-a-zA-Z0-9.]{1,253}|\[(IPv6:)?[0-9a-fA-F:.]+\])$`).MatchString(name) {
		return fmt.Errorf("%q: want a host's full name, such as novaplan1.example.org", name)
	}
	s.HeloName = name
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
	if errors.Is(err, net.ErrClosed) && s.Security != ImplicitTLS { // Only the end of Send's context closes it.
		return nil, errNoGreeting
	} else if err != nil {
		return nil, err
	}
	self, _ := os.Hostname()
	if err := c.Hello(cmp.Or(s.HeloName, heloName(self, conn.LocalAddr()))); err != nil || s.Security != StartTLS {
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
	title := m.headerTitle()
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

// login authenticates by the first of PLAIN, LOGIN and CRAM-MD5 that the server offers.
type login struct {
	*Mail
	answers []string
	cram    smtp.Auth
}

// Start implements smtp.Auth.
func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	offers := func(name string) bool {
		return slices.ContainsFunc(server.Auth, func(offer string) bool { return strings.EqualFold(offer, name) })
	}
	switch {
	case !server.TLS:
		return "", nil, errors.New("a password is sent only over TLS")
	case offers("PLAIN"):
		return "PLAIN", []byte("\x00" + l.Username + "\x00" + l.Password), nil
	case offers("LOGIN"):
		l.answers = []string{l.Username, l.Password}
		return "LOGIN", nil, nil
	case offers("CRAM-MD5"):
		l.cram = smtp.CRAMMD5Auth(l.Username, l.Password)
		return l.cram.Start(server)
	case len(server.Auth) == 0:
		return "", nil, errors.New("it offers no login; if it wants none, leave out username and password_file")
	}
	return "", nil, fmt.Errorf("it offers no login by PLAIN, LOGIN or CRAM-MD5, only %s; send through a relay that does",
		shorten(strings.Join(server.Auth, ", "), maxReason))
}

// Next implements smtp.Auth.
func (l *login) Next(challenge []byte, more bool) (answer []byte, err error) {
	if l.cram != nil {
		return l.cram.Next(challenge, more)
	}
	if !more {
		return nil, nil
	}
	if len(l.answers) == 0 {
		return nil, errors.New("it asks for more than a name and a password")
	}
	answer, l.answers = []byte(l.answers[0]), l.answers[1:]
	return answer, nil
}
