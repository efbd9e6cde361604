package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// forwardToLeader proxies a request to the leader, which trusts the caller's identity because this member's certificate
// vouches for it. A request is forwarded only once, or two members that each take the other for the leader would loop.
func (h *Handler) forwardToLeader(w http.ResponseWriter, r *http.Request, leader string, c *call) error {
	if leader == "" {
		return problem.NoLeader(h.Verify(r.Context())) // the error names the unreachable members
	}
	if h.Forward == nil || c.caller.Forwarded {
		return problem.NoLeader(nil)
	}
	failed := make(chan error, 1)
	proxy := &httputil.ReverseProxy{
		Transport:     h.Forward,
		FlushInterval: -1, // pass events on without buffering
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "https", Host: leader})
			if c.frontend { // The leader checks the credentials, and a signature covers the host's name.
				p.Out.Host = r.Host
			} else {
				p.Out.Header.Del("Authorization")
			}
			p.Out.Header.Del("Expect") // the body follows at once
			p.Out.Header.Set(RequestHeader, c.requestID)
			auth.Vouch(p.Out.Header, c.caller)
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Header.Del(RequestHeader) // this member has set it already
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) { failed <- err },
	}
	var sent atomic.Bool
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		WroteRequest: func(info httptrace.WroteRequestInfo) { sent.Store(info.Err == nil) },
	}))
	r.Body = c.upload // the body is streamed, so only the leader reserves memory for it
	proxy.ServeHTTP(w, r)
	select {
	case err := <-failed:
		if own := c.upload.Err(); own != nil {
			return own
		}
		var notLeader problem.NotLeaderError
		if errors.As(err, &notLeader) && notLeader.LeaderKnown() {
			return leaderDeposedError(err)
		}
		if sent.Load() && r.Method != http.MethodGet {
			err = fmt.Errorf("the leader got the request, so it is unknown whether that was carried out: %w", err)
		}
		return problem.NoLeader(err)
	default:
		return nil
	}
}

// leaderDeposedError reports that the leader received a request and was deposed before it responded.
func leaderDeposedError(err error) error {
	return &wire.Error{
		Code: wire.CodeUnavailable, Message: "another member leads now, and the one before didn't answer: " +
			"what was asked may have been carried out",
		Detail: []string{"Ask again with the same Idempotency-Key, or look at the status first.", err.Error()},
	}
}
