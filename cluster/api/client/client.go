// Package client speaks to the API of a controller, over any connection: a socket beside the spec, a
// network, or a pipe to the controller in the same process.
package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Client calls one controller, which may have several addresses. It is safe for concurrent use.
type Client struct {
	http   *http.Client
	bases  *bases
	token  string
	remote bool
	stale  bool // GETs are answered by whichever member is asked

	waiting func(why error) // see Remote.Waiting
}

// New returns a client of the controller that dial connects to.
func New(dial func(ctx context.Context) (net.Conn, error)) *Client {
	return &Client{
		http: &http.Client{Transport: &http.Transport{
			DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
			WriteBufferSize: 64 << 10,
			ReadBufferSize:  64 << 10,
		}},
		bases: newBases("http://novaplan"),
	}
}

// Stale returns a client that is answered by whichever member it asks, from what that knows: for when nobody leads. It
// shares its connections with c.
func (c *Client) Stale() *Client {
	s := *c
	s.stale = true
	return &s
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// call sends in and decodes the answer into out.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	return c.callWith(ctx, method, path, in, nil, out)
}

// callWith is call with a header. A question whose answer breaks off is asked once more: a server that ends cuts what
// it passes on.
func (c *Client) callWith(ctx context.Context, method, path string, in any, header http.Header, out any) error {
	err := c.ask(ctx, method, path, in, header, out)
	var half *cutAnswer
	if _, question := header["X-Idempotency-Key"]; errors.As(err, &half) && (question || method == http.MethodGet) &&
		ctx.Err() == nil {
		err = c.ask(ctx, method, path, in, header, out)
	}
	return err
}

// cutAnswer is an answer that began well and didn't come to its end.
type cutAnswer struct{ err error }

func (c *cutAnswer) Error() string { return c.err.Error() }
func (c *cutAnswer) Unwrap() error { return c.err }

func (c *Client) ask(ctx context.Context, method, path string, in any, header http.Header, out any) error {
	resp, err := c.do(ctx, method, path, in, header)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		err = fmt.Errorf("answer to %s: %w", path, err)
		var syntax *json.SyntaxError
		var kind *json.UnmarshalTypeError
		if !errors.As(err, &syntax) && !errors.As(err, &kind) {
			err = &cutAnswer{err}
		}
		return err
	}
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection can be used again
	return nil
}

// look is call for a question that needs a body: it is asked again when the controller hung up before it answered,
// which net/http does for requests with such a key; an empty one isn't sent.
func (c *Client) look(ctx context.Context, path string, in, out any) error {
	return c.callWith(ctx, http.MethodPost, path, in, http.Header{"X-Idempotency-Key": nil}, out)
}

// do returns a successful response; the caller closes its body. Of several addresses the one that answered last comes
// first, one that the caller waited for in vain last; the next one is tried when nothing was heard, or when the one
// asked knows no leader.
func (c *Client) do(ctx context.Context, method, path string, in any, header http.Header) (*http.Response, error) {
	var data []byte
	if in != nil {
		var err error
		if data, err = json.Marshal(in); err != nil {
			return nil, fmt.Errorf("request to %s: %w", path, err)
		}
	}
	var failed error
	for _, base := range c.bases.inTurn() {
		resp, err := c.once(ctx, base, method, path, data, header)
		switch {
		case err == nil:
			c.bases.answered(base)
			return resp, nil
		case ctx.Err() != nil:
			c.bases.silent(base)
			return nil, err
		case !elsewhere(err):
			return nil, err
		}
		failed = errors.Join(failed, c.named(base, err))
	}
	return nil, plainer(failed)
}

// send sends a request to one address and returns whatever it answers.
func (c *Client) send(
	ctx context.Context, base, method, path string, data []byte, header http.Header,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	if c.stale && method == http.MethodGet {
		query := req.URL.Query()
		query.Set("stale", "true")
		req.URL.RawQuery = query.Encode()
	}
	for name, values := range header {
		req.Header[name] = values
	}
	if len(data) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, &unheard{plain(err)}
	}
	return resp, nil
}

// unheard is a request that got no answer: it may have been carried out or not.
type unheard struct{ err error }

func (u *unheard) Error() string { return u.err.Error() }
func (u *unheard) Unwrap() error { return u.err }

// Codes of package api.
const (
	codeNoLeader    = "no-leader"
	codeUnavailable = "unavailable"
)

// elsewhere reports whether another member may answer what this one didn't.
func elsewhere(err error) bool {
	var silent *unheard
	var e *wire.Error
	return errors.As(err, &silent) || errors.As(err, &e) && (e.Code == codeNoLeader || e.Code == codeUnavailable)
}

// named says which of several addresses an error is of; the path of a socket is in it.
func (c *Client) named(base string, err error) error {
	var e *wire.Error
	if errors.As(err, &e) || !c.remote || strings.HasSuffix(base, socketHost) {
		return err
	}
	return fmt.Errorf("%s: %w", strings.TrimPrefix(base, "https://"), err)
}

// plainer takes the only error out of a list, so that its details are seen.
func plainer(err error) error {
	var e *wire.Error
	if errors.As(err, &e) {
		return e
	}
	return err
}

func errorOf(resp *http.Response) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<20)) // a stale plan may come with it
	p := new(wire.Problem)
	if err := json.Unmarshal(data, p); err == nil && p.Code != "" {
		if p.Plan != nil {
			return p
		}
		return p.Err()
	}
	return fmt.Errorf("the controller answered %s: %.500s", resp.Status, bytes.TrimSpace(data))
}

// plain takes the made-up URL off an error.
func plain(err error) error {
	if wrapped := new(url.Error); errors.As(err, &wrapped) {
		return wrapped.Err
	}
	return err
}
