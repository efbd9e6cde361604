// Package machine finds the host or managed guest on which a server runs. Each server describes its own machine with
// [Describe], and the leader compares that with the record in [Machine.Locate].
package machine

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Elsewhere is the value of runs_on for a server on none of the hosts.
const Elsewhere = "none"

// Machine holds what identifies a server's machine.
type Machine struct {
	RunsOn    string   `json:"runs_on,omitempty"` // the setting, which overrides the rest
	UUID      string   `json:"uuid,omitempty"`
	Hostname  string   `json:"hostname,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	MACs      []string `json:"macs,omitempty"`
}

// Describe describes this machine. It omits what it can't read; usually only root can read the UUID.
func Describe(runsOn string) Machine {
	uuid, _ := os.ReadFile("/sys/class/dmi/id/product_uuid")
	m := Machine{RunsOn: runsOn, UUID: strings.TrimSpace(string(uuid))}
	m.Hostname, _ = os.Hostname()
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			m.Addresses = append(m.Addresses, ip.IP.String())
		}
	}
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		m.MACs = append(m.MACs, i.HardwareAddr.String())
	}
	return m
}

// Locate returns the host that carries the machine, and the instance if it is one. Both are empty for a machine of its
// own. Hosts come first, because they have the MAC addresses of their guests' macvtap devices.
func (m Machine) Locate(st state.State) (host, guest spec.Address, err error) {
	if m.RunsOn != "" {
		return m.locateAsSet(st)
	}
	for _, matches := range []func(*spec.Host, state.Inventory) bool{
		func(_ *spec.Host, i state.Inventory) bool { return isSame(i.UUID, m.UUID) },
		func(h *spec.Host, _ state.Inventory) bool { return m.answersAt(h.URI) || m.answersAt(h.PeerURI) },
		func(_ *spec.Host, i state.Inventory) bool {
			return !isLoopback(m.Hostname) && isNamed(i.Hostname, m.Hostname)
		},
	} {
		var found []spec.Address
		for i := range st.Whole().Hosts {
			h := &st.Whole().Hosts[i]
			if recorded, ok := st.Hosts.Get(string(h.Address)); ok && matches(h, recorded.Inventory) {
				found = append(found, h.Address)
			}
		}
		if len(found) == 1 { // What several hosts share identifies none.
			return found[0], "", nil
		}
	}
	isOwn := func(nic state.NIC) bool { return has(m.MACs, nic.MAC) }
	for _, in := range st.Instances.All() {
		if isSame(in.UUID, m.UUID) || slices.ContainsFunc(in.NICs, isOwn) {
			return in.Host, in.Address, nil
		}
	}
	return "", "", nil
}

func (m Machine) locateAsSet(st state.State) (host, guest spec.Address, err error) {
	if m.RunsOn == Elsewhere {
		return "", "", nil
	}
	if in, ok := st.Instances.Get(m.RunsOn); ok {
		return in.Host, in.Address, nil
	}
	for _, h := range st.Whole().Hosts {
		if h.Name == m.RunsOn || string(h.Address) == m.RunsOn {
			return h.Address, "", nil
		}
	}
	err = fmt.Errorf("its runs_on is %q, which is no host or instance", m.RunsOn)
	m.RunsOn = ""
	host, guest, _ = m.Locate(st) // Only the setting causes errors.
	return host, guest, err
}

// answersAt reports whether a libvirt URI leads to the machine. A loopback address or a socket may be a tunnel.
func (m Machine) answersAt(uri string) bool {
	u, err := url.Parse(uri)
	if err != nil || !strings.HasPrefix(u.Scheme, "qemu") || isLoopback(u.Hostname()) {
		return false
	}
	return has(m.Addresses, u.Hostname()) || isSame(u.Hostname(), m.Hostname)
}

func isLoopback(name string) bool {
	return isNamed(name, "localhost") || net.ParseIP(name).IsLoopback()
}

// isNamed reports whether a name, to which libvirt may have added the domain, is a machine's host name.
func isNamed(full, hostname string) bool {
	short, _, _ := strings.Cut(full, ".")
	return isSame(full, hostname) || isSame(short, hostname)
}

func isSame(a, b string) bool { return a != "" && strings.EqualFold(a, b) }

func has(list []string, wanted string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return isSame(s, wanted) })
}
