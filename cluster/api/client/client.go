package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Client calls one controller, which may have several addresses. It is safe for concurrent use.
type Client struct {
	http      *http.Client
	endpoints *endpoints
	token     string
	remote    bool
	stale     bool   // GETs aren't forwarded to the leader
	stack     string // see ForStack
	backups   string // see WithBackups
	about     string // see About

	waiting func(reason error) // see Remote.Waiting
}

// New returns a client of the controller that dial connects to.
func New(dial func(ctx context.Context) (net.Conn, error)) *Client {
	return &Client{
		http: &http.Client{Transport: &http.Transport{
			DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
			WriteBufferSize: 64 << 10,
			ReadBufferSize:  64 << 10,
		}},
		endpoints: newEndpoints("http://novaplan"),
	}
}

// Stale returns a client whose reads any member serves from its own copy of the record, so they work without a leader.
// It shares its connections with c.
func (c *Client) Stale() *Client {
	s := *c
	s.stale = true
	return &s
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// call sends in as JSON and decodes the response into out.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	return c.callWithHeader(ctx, method, path, in, nil, out)
}

// callWithHeader is call with extra headers. A read-only request is repeated once if its response is truncated, which
// happens when a forwarding member shuts down.
func (c *Client) callWithHeader(ctx context.Context, method, path string, in any, header http.Header, out any) error {
	err := c.callOnce(ctx, method, path, in, header, out)
	var half *truncatedError
	if _, question := header["X-Idempotency-Key"]; errors.As(err, &half) && (question || method == http.MethodGet) &&
		ctx.Err() == nil {
		err = c.callOnce(ctx, method, path, in, header, out)
	}
	return err
}

// truncatedError means that a successful response ended early.
type truncatedError struct{ err error }

func (c *truncatedError) Error() string { return c.err.Error() }
func (c *truncatedError) Unwrap() error { return c.err }

func (c *Client) callOnce(ctx context.Context, method, path string, in any, header http.Header, out any) error {
	resp, err := c.do(ctx, method, path, in, header)
	if err != nil {
		return err
	}
	return decodeResponse(resp, path, out)
}

// queryAcrossHandover is query for a step of an apply, which goes on with the next leader.
func (c *Client) queryAcrossHandover(ctx context.Context, path string, in, out any) error {
	for isRepeat := false; ; isRepeat = true {
		resp, err := c.postAcrossHandover(ctx, path, in, http.Header{"X-Idempotency-Key": nil})
		if err == nil {
			err = decodeResponse(resp, path, out)
		}
		if isRepeat || ctx.Err() != nil || !errors.As(err, new(*truncatedError)) {
			return err
		}
	}
}

// decodeResponse decodes and closes the body of a successful response.
func decodeResponse(resp *http.Response, path string, out any) error {
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		err = fmt.Errorf("answer to %s: %w", path, err)
		var syntax *json.SyntaxError
		var kind *json.UnmarshalTypeError
		if !errors.As(err, &syntax) && !errors.As(err, &kind) {
			err = &truncatedError{err}
		}
		return err
	}
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection can be used again
	return nil
}

// query is call for a read-only POST. The X-Idempotency-Key entry makes net/http repeat the request if the connection
// closes before the response; being nil, the header isn't sent.
func (c *Client) query(ctx context.Context, path string, in, out any) error {
	return c.callWithHeader(ctx, http.MethodPost, path, in, http.Header{"X-Idempotency-Key": nil}, out)
}

// do returns a successful response, whose body the caller closes. It tries the addresses in order of preference, and
// moves on when a member doesn't respond or knows no leader.
func (c *Client) do(ctx context.Context, method, path string, in any, header http.Header) (*http.Response, error) {
	var data []byte
	if in != nil {
		var err error
		if data, err = json.Marshal(in); err != nil {
			return nil, fmt.Errorf("request to %s: %w", path, err)
		}
	}
	return c.doWithBytes(ctx, method, path, data, header)
}

// doWithBytes is do for a body that is encoded already.
func (c *Client) doWithBytes(
	ctx context.Context, method, path string, data []byte, header http.Header,
) (*http.Response, error) {
	resp, wasSent, err := c.tryMembers(ctx, method, path, data, header)
	if err != nil && wasSent && mayChange(method, header) {
		err = withUnknownOutcome(err)
	}
	return resp, err
}

// tryMembers sends a request to one member after the other. wasSent is set if one has got it and not answered.
func (c *Client) tryMembers(
	ctx context.Context, method, path string, data []byte, header http.Header,
) (_ *http.Response, wasSent bool, _ error) {
	var failed error
	for _, base := range c.endpoints.inOrder() {
		resp, err := c.sendWithRetry(ctx, base, method, path, data, header)
		wasSent = wasSent || errors.As(err, new(sentError))
		switch {
		case err == nil:
			c.endpoints.promote(base)
			return resp, wasSent, nil
		case ctx.Err() != nil:
			c.endpoints.demote(base)
			return nil, wasSent, err
		case !shouldFailOver(err):
			return nil, wasSent, err
		}
		failed = errors.Join(failed, c.withAddress(base, err))
	}
	return nil, wasSent, preferAPIError(failed)
}

// send sends a request to one address and returns the response, whatever its status.
func (c *Client) send(
	ctx context.Context, base, method, path string, data []byte, header http.Header,
) (*http.Response, error) {
	ctx, sent := traceSending(ctx)
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	if c.stale && method == http.MethodGet {
		query := req.URL.Query()
		query.Set("stale", "true")
		req.URL.RawQuery = query.Encode()
	}
	maps.Copy(req.Header, header)
	if len(data) > 0 && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.stack != "" {
		req.Header.Set(wire.StackHeader, c.stack)
	}
	if c.backups != "" {
		req.Header.Set(wire.BackupsHeader, c.backups)
	}
	if c.about != "" {
		req.Header.Set(wire.AboutHeader, c.about)
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil && sent.Load() {
		return nil, &noResponseError{sentError{stripURL(err)}}
	} else if err != nil {
		return nil, &noResponseError{stripURL(err)}
	}
	return resp, nil
}

// noResponseError means that a request got no response, so its outcome is unknown.
type noResponseError struct{ err error }

func (u *noResponseError) Error() string { return u.err.Error() }
func (u *noResponseError) Unwrap() error { return u.err }

// shouldFailOver reports whether another member may be able to serve a request that failed with err.
func shouldFailOver(err error) bool {
	var silent *noResponseError
	var e *wire.Error
	return errors.As(err, &silent) ||
		errors.As(err, &e) && (e.Code == wire.CodeNoLeader || e.Code == wire.CodeUnavailable)
}

// withAddress prefixes a network error with the server's address. Errors of a socket contain its path already.
func (c *Client) withAddress(base string, err error) error {
	var e *wire.Error
	if errors.As(err, &e) || !c.remote || strings.HasSuffix(base, socketHost) {
		return err
	}
	return fmt.Errorf("%s: %w", strings.TrimPrefix(base, "https://"), err)
}

// preferAPIError returns the first wire.Error among joined errors, so that its details are shown, and otherwise err.
func preferAPIError(err error) error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e
	}
	return err
}

func decodeError(resp *http.Response) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<20)) // a stale plan may come with it
	p := new(wire.Problem)
	if err := json.Unmarshal(data, p); err == nil && p.Code != "" {
		if p.Plan != nil || len(p.Diagnostics) > 0 {
			return p
		}
		return p.Err()
	}
	return fmt.Errorf("the controller answered %s: %.500s", resp.Status, bytes.TrimSpace(data))
}

// stripURL removes the URL, which may be synthetic, from an error of net/http.
func stripURL(err error) error {
	if wrapped := new(url.Error); errors.As(err, &wrapped) {
		return wrapped.Err
	}
	return err
}
