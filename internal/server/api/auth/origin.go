package auth

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// CheckOrigin refuses a write or a WebSocket that a page of another origin may have caused. SameSite cookies aren't
// enough: other ports and sibling domains count as the same site, and a client certificate goes with every request.
//
// Browsers mark all such requests with Origin or Sec-Fetch-Site, which pages can't change. Requests with neither come
// from programs, and pass. So do bearer tokens, which a browser never adds by itself.
func CheckOrigin(r *http.Request, c Caller, publicURL string) error {
	writes := r.Method != http.MethodGet && r.Method != http.MethodHead
	if c.Forwarded || c.Kind == ByToken && c.Session == "" || !writes && r.Header.Get("Upgrade") == "" {
		return nil
	}
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	switch {
	case site != "" && site != "same-origin", site == "" && origin != "" && !isOwnOrigin(r, origin, publicURL):
		return &wire.Error{
			Code: wire.CodeForbidden, Message: fmt.Sprintf("this request comes from another site, %.100q", origin),
			Detail: []string{"If that is a reverse proxy of this server, set public_url in server.hcl, " +
				"or have the proxy pass on the Host header."},
		}
	case writes && (site != "" || origin != "" || c.Session != "") && r.Header.Get(wire.PageHeader) != "1":
		return &wire.Error{
			Code: wire.CodeForbidden, Message: "a browser must send " + wire.PageHeader + ": 1 with this request",
		}
	}
	return nil
}

// isOwnOrigin may trust X-Forwarded-Host, because a page can add it neither to a WebSocket nor, without a CORS
// permission that this server never gives, to any other request.
func isOwnOrigin(r *http.Request, origin, publicURL string) bool {
	from, err := url.Parse(origin)
	if err != nil || from.Host == "" {
		return false
	}
	if strings.HasPrefix(publicURL+"/", origin+"/") {
		return true
	}
	if from.Scheme != "https" && from.Port() == "" && usesTLS(r) {
		return false // ports 80 and 443 have the same Host header
	}
	proxy, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	return strings.EqualFold(from.Host, r.Host) || strings.EqualFold(from.Host, proxy)
}

func usesTLS(r *http.Request) bool {
	p, _ := r.Context().Value(peerKey{}).(peer)
	return r.TLS != nil || p.tls != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// WithRoute returns c with HTTPS and ProxiedFor set from r. The leader can't see either in a forwarded request.
func (c Caller) WithRoute(r *http.Request) Caller {
	if c.Forwarded {
		return c
	}
	c.HTTPS = usesTLS(r) || strings.HasPrefix(r.Header.Get("Origin"), "https://")
	if hops := strings.Join(r.Header.Values("X-Forwarded-For"), ","); hops != "" {
		if ip, err := netip.ParseAddr(strings.TrimSpace(hops[strings.LastIndexByte(hops, ',')+1:])); err == nil {
			c.ProxiedFor = ip.WithZone("").String()
		}
	}
	return c
}
