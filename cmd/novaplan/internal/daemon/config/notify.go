package config

import (
	"errors"
	"fmt"
	"net/mail"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/phrase"
)

const (
	defaultNotifyTimeout = 30 * time.Second
	maxReceivers         = state.MaxReceivers / 2 // The record also has receivers that were removed.
)

// Sender describes this server in notifications.
func (c *Config) Sender() notify.Sender {
	return notify.Sender{Fleet: c.Fleet, Member: c.Name, URL: c.Page.PublicURL}
}

func (r *reader) readNotify(block *hcl.Block) {
	n := notify.Receiver{Name: block.Labels[0], Kinds: notify.Kinds(), Timeout: defaultNotifyTimeout}
	switch {
	case !memberName().MatchString(n.Name):
		r.errorf(block.LabelRanges[0], "Not a name", "%q: want letters, digits, dots, dashes and underscores.", n.Name)
	case slices.ContainsFunc(r.c.Notify, func(other notify.Receiver) bool { return other.Name == n.Name }):
		r.errorf(block.LabelRanges[0], "A second notify block of this name", "Give each its own name.")
	case len(r.c.Notify) == maxReceivers:
		r.errorf(block.DefRange, "Too many notify blocks", "A server can have %d.", maxReceivers)
	}
	attributes := []attribute{
		{"kinds", cty.List(cty.String), setList(&n.Kinds, parseKind)},
		{"except", cty.List(cty.String), setList(&n.Except, parseKind)},
		{"severity", cty.String,
			setEnum(func(*Config) *string { return &n.Severity }, wire.SeverityCritical, wire.SeverityWarning)},
		{"heartbeat", cty.String, setLifetime(day, func(*Config) *time.Duration { return &n.Heartbeat })},
		{"timeout", cty.String, setLifetime(time.Hour, func(*Config) *time.Duration { return &n.Timeout })},
	}
	schema := schemaOf(attributes)
	schema.Blocks = []hcl.BlockHeaderSchema{{Type: "webhook"}, {Type: "mail"}, {Type: "command"}}
	content := r.readBody(block.Body, schema, attributes)
	ways := content.Blocks
	if named := content.Attributes["kinds"]; named != nil && n.Severity == wire.SeverityCritical {
		canBeCritical := func(k notify.Kind) bool {
			return slices.ContainsFunc(attention.WithIncluded([]notify.Kind{k}), attention.CanBeCritical)
		}
		if mild := slices.DeleteFunc(slices.Clone(n.Kinds), canBeCritical); len(mild) > 0 {
			r.errorf(named.Expr.Range(), "Never critical",
				"These kinds would never be sent: %s. Take them out of kinds, or remove severity.", phrase.List(mild, len(mild)))
		}
	}
	isDeclined := func(k notify.Kind) bool { return slices.Contains(n.Except, k) }
	n.Kinds = slices.DeleteFunc(attention.WithIncluded(slices.DeleteFunc(n.Kinds, isDeclined)), isDeclined)
	if len(n.Kinds) == 0 && n.Heartbeat == 0 {
		r.errorf(block.DefRange, "No kind is left", "Nothing would be sent. Leave out kinds and except to get all.")
	}
	if len(ways) != 1 {
		r.errorf(block.DefRange, "Not one way of delivery",
			"notify wants one webhook, mail or command block. For several, write a notify block each.")
	}
	for _, way := range ways {
		switch way.Type {
		case "webhook":
			hook := r.readWebhook(way)
			if hook.Method == "GET" && len(n.Kinds) > 0 {
				r.errorf(way.DefRange, "A GET carries no message",
					"It is for a heartbeat alone. Write kinds = [] here, and another notify block for the messages.")
			}
			n.Transport = hook
		case "mail":
			n.Transport = r.readMail(way)
		default:
			n.Transport = r.readCommand(way)
		}
	}
	r.c.Notify = append(r.c.Notify, n)
}

func parseKind(text string) (notify.Kind, error) {
	if !slices.Contains(notify.Kinds(), notify.Kind(text)) {
		return "", fmt.Errorf("%q: want one of %s", text, notify.Kinds())
	}
	return notify.Kind(text), nil
}

// setList returns a setter for a list of texts, each of which is parsed.
func setList[T any](field *[]T, parse func(string) (T, error)) func(*reader, cty.Value) error {
	return func(_ *reader, v cty.Value) (err error) {
		list := make([]T, v.LengthInt())
		for i, text := range v.AsValueSlice() {
			if text.IsNull() {
				return errors.New("an entry is null")
			}
			list[i], err = parse(text.AsString())
			if err != nil {
				return err
			}
		}
		*field = list
		return nil
	}
}

// setFromFile returns a setter that passes the text of the named file to set, whose errors must not quote it.
func setFromFile(set func(string) error) func(*reader, cty.Value) error {
	return func(r *reader, v cty.Value) error {
		text, err := r.readFile(v.AsString())
		if err != nil {
			return err
		}
		return set(text)
	}
}

func setSecretLine(field *string) func(*reader, cty.Value) error {
	return setFromFile(func(text string) error {
		*field = text
		if strings.ContainsFunc(text, unicode.IsControl) {
			return errors.New("want a file with one line")
		}
		return nil
	})
}

func (r *reader) readWebhook(block *hcl.Block) *notify.Webhook {
	w := &notify.Webhook{}
	attributes := []attribute{
		{"url", cty.String, func(_ *reader, v cty.Value) error { return w.SetURL(v.AsString()) }},
		{"url_file", cty.String, setFromFile(w.SetURL)},
		{"format", cty.String, setEnum(func(*Config) *string { return &w.Format }, notify.Formats()...)},
		{"method", cty.String, setEnum(func(*Config) *string { return &w.Method }, "POST", "GET")},
		{"secret_file", cty.String, setFromFile(w.SetSecrets)},
		{"authorization_file", cty.String, setSecretLine(&w.Authorization)},
		{"ca_file", cty.String, setAuthorities(&w.CAs)},
	}
	has := r.readBody(block.Body, schemaOf(attributes), attributes).Attributes
	if (has["url"] == nil) == (has["url_file"] == nil) {
		r.errorf(block.DefRange, "Not one URL", "webhook wants either url or, if the URL is a secret, url_file.")
	}
	if w.CAs != nil && strings.HasPrefix(w.URL, "http:") {
		r.errorf(has["ca_file"].Range, "ca_file needs TLS", "Use a URL with https://, or leave ca_file out.")
	}
	return w
}

func parseMailbox(text string) (*mail.Address, error) {
	a, err := mail.ParseAddress(text)
	if err != nil {
		return nil, fmt.Errorf("%q: want one address, such as ops@example.org or Ops <ops@example.org>", text)
	}
	return a, nil
}

func (r *reader) readMail(block *hcl.Block) *notify.Mail {
	m := &notify.Mail{Security: notify.StartTLS}
	attributes := []attribute{
		{"server", cty.String, func(_ *reader, v cty.Value) error {
			m.Server = v.AsString()
			if strings.HasSuffix(m.Server, ":465") {
				m.Security = notify.ImplicitTLS
			}
			if reason := dialProblem(m.Server); reason != "" {
				return fmt.Errorf("%q: %s; want HOST:PORT, such as mail.example.org:587", m.Server, reason)
			}
			return nil
		}},
		{"security", cty.String, setEnum(func(*Config) *string { return &m.Security },
			notify.StartTLS, notify.ImplicitTLS, notify.PlainText)},
		{"ca_file", cty.String, setAuthorities(&m.CAs)},
		{"helo_name", cty.String, func(_ *reader, v cty.Value) error { return m.SetHeloName(v.AsString()) }},
		{"username", cty.String, setFilled(&m.Username)},
		{"password_file", cty.String, setSecretLine(&m.Password)},
		{"from", cty.String, func(_ *reader, v cty.Value) (err error) {
			m.From, err = parseMailbox(v.AsString())
			return err
		}},
		{"to", cty.List(cty.String), func(r *reader, v cty.Value) error {
			if v.LengthInt() == 0 {
				return errors.New("want at least one address")
			}
			return setList(&m.To, parseMailbox)(r, v)
		}},
	}
	has := r.readBody(block.Body, schemaOf(attributes), attributes).Attributes
	for _, name := range []string{"server", "from", "to"} {
		if has[name] == nil {
			r.errorf(block.DefRange, "Missing "+name,
				"mail wants server (HOST:PORT), from (an address) and to (a list).")
		}
	}
	if (has["username"] == nil) != (has["password_file"] == nil) {
		r.errorf(block.DefRange, "Half a login", "Write both username and password_file, or neither.")
	}
	for _, name := range []string{"password_file", "ca_file"} {
		if has[name] != nil && m.Security == notify.PlainText {
			r.errorf(has[name].Range, name+" needs TLS", `Write security = "starttls" or "tls", or leave %s out.`, name)
		}
	}
	return m
}

func (r *reader) readCommand(block *hcl.Block) *notify.Command {
	c := &notify.Command{}
	if r.isPortable {
		r.errorf(block.DefRange, "A program from another server", "Only a server's own file can name a program.")
		return c
	}
	attributes := []attribute{
		{"program", cty.String, func(r *reader, v cty.Value) (err error) {
			c.Program, err = filepath.Abs(r.resolvePath(v.AsString()))
			if err == nil {
				_, err = exec.LookPath(c.Program)
			}
			if err != nil {
				return fmt.Errorf("%s can't be run: want the path of an executable file, with its arguments in args",
					c.Program)
			}
			return nil
		}},
		{"args", cty.List(cty.String), setList(&c.Args, func(arg string) (string, error) { return arg, nil })},
	}
	if r.readBody(block.Body, schemaOf(attributes), attributes).Attributes["program"] == nil {
		r.errorf(block.DefRange, "Missing program", `command wants a path: program = "/usr/local/bin/page".`)
	}
	return c
}
