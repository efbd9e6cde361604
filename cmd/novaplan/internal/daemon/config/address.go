package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// listenProblem returns why HOST:PORT is invalid for listening, or "". An empty host means all interfaces, and port 0
// any free port.
func listenProblem(address string) string {
	host, port, reason := splitAddress(address)
	if reason == "" {
		reason = portProblem(port, 0)
	}
	if reason == "" && host != "" {
		reason = hostProblem(host)
	}
	return reason
}

// dialProblem returns why HOST:PORT is invalid as a destination, or "".
func dialProblem(address string) string {
	host, port, reason := splitAddress(address)
	if reason == "" {
		reason = portProblem(port, 1)
	}
	if ip, err := netip.ParseAddr(host); reason == "" && err == nil && (ip.IsUnspecified() || ip.IsMulticast()) {
		return host + " isn't the address of one server"
	}
	if reason == "" {
		reason = hostProblem(host)
	}
	return reason
}

func splitAddress(address string) (host, port, reason string) {
	if scheme, _, ok := strings.Cut(address, "://"); ok {
		return "", "", fmt.Sprintf("it begins with %s://, which an address here doesn't", scheme)
	}
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		return host, port, ""
	}
	if colon := strings.LastIndexByte(address, ':'); strings.Count(address, ":") > 1 && address[0] != '[' {
		before, beforeErr := netip.ParseAddr(address[:colon])
		// The end of fd00::1:8440 is ambiguous. Take it for a port unless it is below 1024, which servers do not use.
		if n, err := strconv.Atoi(address[colon+1:]); beforeErr == nil && err == nil && n >= 1024 {
			return "", "", fmt.Sprintf("an IPv6 address stands in brackets: [%s]:%d", before, n)
		}
	}
	if ip, err := netip.ParseAddr(strings.Trim(address, "[]")); err == nil && ip.Is6() {
		return "", "", fmt.Sprintf("an IPv6 address stands in brackets and a port follows: [%s]:8440", ip)
	}
	if strings.Count(address, ":") > 1 {
		return "", "", "an IPv6 address stands in brackets and a port follows, as in [fd00::1]:8440"
	}
	return "", "", "it has no port"
}

func portProblem(port string, least uint64) string {
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n < least {
		return fmt.Sprintf("there is no port %q, they are numbers from %d to 65535", port, least)
	}
	return ""
}

var (
	hostName   = lazy.Regexp(`^([A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.?)+$`)
	onlyDigits = lazy.Regexp(`^[0-9.]+$`)
)

// hostProblem returns why host is neither an IP address nor a name, as with 10.0.0.256, or "".
func hostProblem(host string) string {
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	if onlyDigits().MatchString(host) || len(host) > 253 || !hostName().MatchString(host) {
		return fmt.Sprintf("%q is neither an address nor a host name", host)
	}
	return ""
}
