package lang

import (
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// uriParameters lists the query parameters that each URI scheme accepts. A misspelt parameter would otherwise be
// ignored, and the host would just seem unreachable.
var uriParameters = map[string][]string{
	"qemu": {"socket"}, "qemu+unix": {"socket"}, "qemu+tcp": nil, "qemu+tls": {"pkipath", "no_verify"},
	"qemu+ssh": nil, "sim": nil,
}

var uriSchemes = []string{"qemu", "qemu+unix", "qemu+tcp", "qemu+tls", "qemu+ssh", "sim"}

func (a *arg) checkURI(s string) {
	u, err := url.Parse(s)
	switch {
	case suggestIPv6Brackets(s) != "":
		a.invalid("An IPv6 address in a URI stands in brackets, or its end would be the port: %q.",
			suggestIPv6Brackets(s))
		return
	case err != nil || u.Scheme == "":
		a.invalid("%q isn't a URI such as \"qemu+ssh://root@kvm1/system\".", s)
		return
	case spec.OtherHypervisor(u.Scheme) != "":
		a.invalid("The scheme %q is that of another hypervisor: %s.", u.Scheme, spec.OtherHypervisor(u.Scheme))
		return
	case !slices.Contains(uriSchemes, u.Scheme):
		a.invalid("%q has an unknown scheme: it is %s.%s", s, joinOr(uriSchemes), didYouMean(u.Scheme, uriSchemes))
		return
	}
	if _, has := u.User.Password(); has {
		a.failed = true
		a.ev.errorf(a.rng, "Invalid value for "+a.name, "A URI can't hold a password. Use keys.")
		return
	}
	remote := u.Scheme == "qemu+ssh" || u.Scheme == "qemu+tcp" || u.Scheme == "qemu+tls"
	switch {
	case u.Scheme == "sim":
		if u.Host == "" {
			a.invalid("A simulated host has a name: \"sim://a1\".")
		}
	case u.Hostname() == "" && remote:
		a.invalid("%q has no host name.", s)
	case u.Host != "" && u.Scheme == "qemu+unix":
		a.invalid("%q names the host %s, and a unix socket has none. Write qemu+ssh://, or a third slash: "+
			"qemu+unix:///system.", s, u.Host)
	case u.Path != "/system" && u.Path != "/session":
		a.invalid("%q has the path %q: libvirt's are /system and /session.", s, u.Path)
	case strings.HasPrefix(u.Host, "-") || strings.HasPrefix(u.User.Username(), "-"):
		a.invalid("%q has a host or user that begins with a dash.", s)
	default:
		a.checkURIParts(s, u)
	}
}

// checkURIParts checks the port and the parameters.
func (a *arg) checkURIParts(s string, u *url.URL) {
	if p := u.Port(); p != "" {
		if n, err := strconv.ParseUint(p, 10, 16); err != nil || n == 0 {
			a.invalid("%q has the port %s: it is from 1 to 65535.", s, p)
			return
		}
	}
	scheme := u.Scheme
	if scheme == "qemu" && u.Host != "" {
		scheme = "qemu+tls" // libvirt's default for remote hosts
	}
	known := uriParameters[scheme]
	for _, name := range sortedKeys(u.Query()) {
		switch {
		case slices.Contains(known, name):
		case scheme == "qemu+ssh":
			a.invalid("%q has the parameter %q: qemu+ssh has none. Keys, ports and jump hosts are written in "+
				"~/.ssh/config.", s, name)
			return
		case len(known) == 0:
			a.invalid("%q has the parameter %q: %s has none.", s, name, scheme)
			return
		default:
			a.invalid("%q has the parameter %q: %s has %s.%s", s, name, scheme, joinAnd(known), didYouMean(name, known))
			return
		}
	}
}

// suggestIPv6Brackets returns uri with brackets added around its IPv6 address, or "" if none are missing. Without
// brackets, fd00::1 parses as the host "fd00:" and the port 1.
func suggestIPv6Brackets(uri string) string {
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		return ""
	}
	authority, path := rest, ""
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		authority, path = rest[:end], rest[end:]
	}
	at := strings.LastIndexByte(authority, '@') + 1
	host := bracketIPv6(authority[at:])
	if host == "" {
		return ""
	}
	return scheme + "://" + authority[:at] + strings.Replace(host, "%", "%25", 1) + path // URIs escape the % of a zone.
}

// bracketIPv6 puts brackets around an IPv6 address that may have a port: [fd00::1]:22. It returns "" if host isn't a
// bare IPv6 address.
func bracketIPv6(host string) string {
	if strings.Count(host, ":") < 2 {
		return ""
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
		return "[" + host + "]"
	}
	colon := strings.LastIndexByte(host, ':')
	if ip, err := netip.ParseAddr(host[:colon]); err == nil && ip.Is6() {
		return "[" + host[:colon] + "]" + host[colon:]
	}
	return ""
}
