//go:build linux

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/browsertest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestBrowserSessions has Chromium log in to three members with TLS, directly and through a reverse proxy.
func TestBrowserSessions(t *testing.T) {
	tier.Of(t, tier.CI)
	if testing.Short() {
		t.Skip("starts a browser")
	}
	browsertest.Require(t)
	dir := t.TempDir()
	setup := exec.Command("sh", "-ec",
		`novaplan tls ca create; for i in 0 1 2; do novaplan tls cert create -server m$i; done`)
	setup.Dir = dir
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	addresses := []string{tooltest.ReserveAddress(), tooltest.ReserveAddress(), tooltest.ReserveAddress()}
	for i := range addresses {
		startTLSMember(t, dir, addresses, i)
	}
	browsertest.Run(t, "session.js", "DIR="+dir, "MEMBERS="+strings.Join(addresses, ","),
		"PROXY="+startSubPathProxy(t, dir, addresses[0]))
}

func startTLSMember(t *testing.T, dir string, addresses []string, i int) {
	file := filepath.Join(dir, fmt.Sprintf("m%d.hcl", i))
	conf := fmt.Appendf(nil, `
		mode = "sim"
		timeouts = "wan"
		data_dir = "m%[1]d"
		address = %[2]q
		bootstrap_expect = 3
		retry_join = ["%[3]s"]
		tls {
			ca = "ca.pem"
			cert = "server-m%[1]d.pem"
			key = "server-m%[1]d-key.pem"
		}`, i, addresses[i], strings.Join(addresses, `", "`))
	if err := os.WriteFile(file, conf, 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), "novaplan", "server", "-config", file)
	server.Stderr, server.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test has killed it
}

// startSubPathProxy serves a member below /ops and returns that URL.
func startSubPathProxy(t *testing.T, dir, member string) string {
	roots := x509.NewCertPool()
	if ca, err := os.ReadFile(filepath.Join(dir, "ca.pem")); !roots.AppendCertsFromPEM(ca) {
		t.Fatal("no authority: ", err)
	}
	proxy := httptest.NewServer(http.StripPrefix("/ops", &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: member})
			r.SetXForwarded()
		},
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL + "/ops"
}
