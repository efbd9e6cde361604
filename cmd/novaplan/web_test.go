//go:build linux

package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/browsertest"
	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestBrowserSessions has Chromium log in to three members with TLS, directly and through a reverse proxy.
func TestBrowserSessions(t *testing.T) {
	tier.Of(t, tier.CI)
	if testing.Short() {
		t.Skip("starts a browser")
	}
	browsertest.Require(t)
	c := cloudtest.New(t, "novaplan") // This is the test's own program, which has the race detector if the test has.
	if err := c.StartServers(); err != nil {
		t.Fatal(err)
	}
	browsertest.Run(t, "session.js", "DIR="+c.Dir, "MEMBERS="+strings.Join(c.URLs, ","),
		"PROXY="+startSubPathProxy(t, c))
}

// startSubPathProxy serves the first member below /ops and returns that URL.
func startSubPathProxy(t *testing.T, c *cloudtest.Cluster) string {
	member, err := url.Parse(c.URLs[0])
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(http.StripPrefix("/ops", &httputil.ReverseProxy{
		Transport: c.HTTP.Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(member)
			r.SetXForwarded()
		},
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL + "/ops"
}
