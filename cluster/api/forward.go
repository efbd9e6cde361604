package api

import (
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

// forward lets the leader answer. It believes who the caller is, because this member's certificate says who we are.
// Nothing is passed on twice: two members that take each other for the leader would never end.
func (h *Handler) forward(w http.ResponseWriter, r *http.Request, leader string, c *call) error {
	if leader == "" {
		return noLeader(h.Verify(r.Context())) // it says who is missing
	}
	if h.Forward == nil || c.caller.Passed {
		return noLeader(nil)
	}
	failed := make(chan error, 1)
	proxy := &httputil.ReverseProxy{
		Transport:     h.Forward,
		FlushInterval: -1, // events go on at once
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "https", Host: leader})
			p.Out.Header.Del("Authorization")
			p.Out.Header.Del("Expect") // the body follows at once
			p.Out.Header.Set(RequestHeader, c.request)
			auth.Vouch(p.Out.Header, c.caller)
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Header.Del(RequestHeader) // it is there already
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) { failed <- err },
	}
	r = r.WithContext(r.Context())
	r.Body = c.upload // it passes through piece by piece, so only the leader reserves memory for it
	proxy.ServeHTTP(w, r)
	select {
	case err := <-failed:
		if own := c.upload.failure(); own != nil {
			return own
		}
		var elsewhere leaderless
		if errors.As(err, &elsewhere) && elsewhere.LeaderKnown() {
			return unheard(err)
		}
		return noLeader(err)
	default:
		return nil
	}
}

// unheard says that the leader had a request and was deposed before it answered.
func unheard(err error) error {
	return &wire.Error{
		Code: CodeUnavailable, Message: "another member leads now, and the one before didn't answer: " +
			"what was asked may have been carried out",
		Detail: []string{"Ask again with the same Idempotency-Key, or look at the status first.", err.Error()},
	}
}
