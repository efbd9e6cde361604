package setup

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
)

// defaultPort is that of config.DefaultAddress.
const defaultPort = "8440"

// Identity says what a new server is called, and where it is reached. Empty fields have defaults.
type Identity struct {
	Name    string
	Address string   // HOST or HOST:PORT, as others reach the server
	Listen  string   // HOST:PORT, if it differs
	Names   []string // further DNS names and addresses for the certificate
}

// complete fills in the defaults, and checks that the server will be able to listen. guess returns an address of this
// machine.
func (id *Identity) complete(guess func() (string, error)) (err error) {
	if id.Name == "" {
		host, _ := os.Hostname()
		id.Name, _, _ = strings.Cut(strings.ToLower(host), ".")
	}
	if err := config.CheckName(id.Name); err != nil {
		return fmt.Errorf("-name %w", err)
	}
	for _, name := range id.Names {
		if err := config.CheckHost(name); err != nil {
			return fmt.Errorf("-dns: %w", err)
		}
	}
	if id.Address == "" {
		id.Address, err = guess()
		if err != nil {
			return err
		}
	}
	if host := strings.Trim(id.Address, "[]"); config.CheckHost(host) == nil {
		id.Address = net.JoinHostPort(host, defaultPort)
	}
	if err := config.CheckAddress(id.Address); err != nil {
		return fmt.Errorf("-address %w", err)
	}
	// A machine may resolve its own name to loopback, as Debian does.
	if host, port, _ := net.SplitHostPort(id.Address); net.ParseIP(host) == nil && host != "localhost" {
		id.Listen = cmp.Or(id.Listen, ":"+port)
	}
	id.Listen = cmp.Or(id.Listen, id.Address)
	listener, err := net.Listen("tcp", id.Listen)
	if err != nil {
		return &wire.Error{Code: wire.CodeRefused, Message: "the server can't listen: " + err.Error(), Detail: []string{
			"Give -address an address of this machine and a free port. Behind NAT, also give -listen.",
		}}
	}
	return listener.Close()
}

func (id *Identity) request() pki.Request {
	host, _, _ := net.SplitHostPort(id.Address)
	return pki.ServerRequest(id.Name, append([]string{host}, id.Names...), 0)
}

func (id *Identity) member() config.Member {
	m := config.Member{Address: id.Listen, Names: id.Names}
	if id.Listen != id.Address {
		m.Advertise = id.Address
	}
	return m
}

// findOwnAddress returns the address of this machine if there is no doubt about it.
func findOwnAddress() (string, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	var all []netip.Addr
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || strings.HasPrefix(i.Name, "virbr") || strings.HasPrefix(i.Name, "docker") {
			continue
		}
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				all = append(all, p.Addr())
			}
		}
	}
	return chooseAddress(all)
}

// chooseAddress returns the only IPv4 address, or without any the only IPv6 address.
func chooseAddress(all []netip.Addr) (string, error) {
	candidates := slices.DeleteFunc(slices.Clone(all), netip.Addr.Is6)
	if len(candidates) == 0 {
		candidates = all
	}
	if len(candidates) == 1 {
		return candidates[0].String(), nil
	}
	return "", &wire.Error{
		Code: wire.CodeInvalid, Message: "say with -address where the other servers and you reach this machine",
		Detail: []string{fmt.Sprintf("Its addresses are %v.", all)},
	}
}

// addressTowards returns the address from which this machine reaches another. Connecting a UDP socket sends nothing.
func addressTowards(address string) (string, error) {
	conn, err := net.Dial("udp", address)
	if err != nil {
		return "", fmt.Errorf("give this machine's address with -address: %w", err)
	}
	defer conn.Close()
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	return host, err
}
