package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/mail"
	"net/netip"
	"net/textproto"
	"os"
	"regexp"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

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
	c, err := s.open(ctx, limitedConn{raw, io.LimitReader(raw, maxAnswer)})
	if err == nil {
		err = s.submit(c, m)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Server, s.advise(err))
	}
	return nil
}

// errNoGreeting is how a port looks that expects TLS at once.
var errNoGreeting = errors.New(`it doesn't answer; if its port begins with TLS, write security = "tls"`)

// advise adds the setting of the mail block that may help.
func (s *Mail) advise(err error) error {
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain && s.Security == ImplicitTLS {
		return fmt.Errorf(`%w; if its port begins without TLS, write security = "starttls"`, err)
	}
	answer, ok := errors.AsType[*textproto.Error](err)
	switch {
	case errors.Is(err, gomail.ErrNoSupportedAuthDiscovered):
		return errors.New("it offers no login by PLAIN, LOGIN or CRAM-MD5; send through a relay that does")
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

// open greets the server, begins TLS and logs in. The library doesn't dial itself, because it would neither end a
// session with its context nor limit what it reads.
func (s *Mail) open(ctx context.Context, conn net.Conn) (*smtp.Client, error) {
	host, _, _ := net.SplitHostPort(s.Server)
	self, _ := os.Hostname()
	secure, policy := &tls.Config{ServerName: host, RootCAs: s.CAs}, gomail.NoTLS
	switch s.Security {
	case ImplicitTLS:
		conn = tls.Client(conn, secure)
	case StartTLS:
		policy = gomail.TLSMandatory
	}
	options := []gomail.Option{
		gomail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
		gomail.WithTLSConfig(secure), gomail.WithTLSPolicy(policy), gomail.WithTimeout(24 * time.Hour),
		gomail.WithHELO(cmp.Or(s.HeloName, heloName(self, conn.LocalAddr()))),
	}
	if s.Username != "" { // The configuration allows a login only with TLS.
		options = append(options, gomail.WithUsername(s.Username), gomail.WithPassword(s.Password),
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlain, gomail.SMTPAuthLogin, gomail.SMTPAuthCramMD5))
	}
	client, err := gomail.NewClient(host, options...)
	if err != nil {
		return nil, err
	}
	c, err := client.DialToSMTPClientWithContext(ctx)
	if answer, ok := errors.AsType[*textproto.Error](err); ok && s.Username != "" {
		return nil, &textproto.Error{Code: answer.Code, Msg: withoutSecrets(
			answer.Msg, s.Password, toBase64(s.Password), toBase64("\x00"+s.Username+"\x00"+s.Password))}
	}
	// Only the end of Send's context closes the connection.
	if errors.Is(err, net.ErrClosed) && s.Security != ImplicitTLS {
		return nil, errNoGreeting
	}
	return c, err
}

// submit sends the mail. A recipient who is refused for good doesn't keep it from the others, as it would with
// the library's Send.
func (s *Mail) submit(c *smtp.Client, m *Message) error {
	if err := c.Mail("<" + s.From.Address + ">"); err != nil {
		return fmt.Errorf("from %s: %w", s.From.Address, err)
	}
	var refused []error
	for _, to := range s.To {
		if err := c.Rcpt("<" + to.Address + ">"); err != nil {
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
	_, err = s.compose(m).WriteTo(w)
	if err = cmp.Or(err, w.Close()); err != nil {
		return err
	}
	_ = c.Quit() // The server has accepted the mail.
	if len(refused) > 0 {
		return fmt.Errorf("%w: %w", errPartly, errors.Join(refused...))
	}
	return nil
}

func (s *Mail) compose(m *Message) *gomail.Msg {
	msg := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	msg.FromMailAddress(s.From)
	msg.ToMailAddress(s.To...)
	msg.Subject(m.headerTitle())
	msg.SetDateWithValue(m.Timestamp)
	msg.SetMessageIDWithValue(m.ID + s.From.Address[strings.LastIndex(s.From.Address, "@"):])
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetBodyString(gomail.TypeTextPlain, m.text(math.MaxInt)+"\n")
	return msg
}
