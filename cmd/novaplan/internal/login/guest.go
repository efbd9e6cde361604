package login

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// Guest is what ssh needs to know of a guest.
type Guest struct {
	wire.InstanceDetail
	IP          string // "" if none is known
	NetworkKind string // of the network with IP, as in wire.Network
	HostURI     string // "" if the user may not know it
	OfServer    bool   // HostURI is a server's, so qemu:///system needn't be this machine
}

// NICsOn returns a guest's NICs on a network, which is a label or an address, or "" for any.
func NICsOn(in *wire.Instance, network string) []wire.NIC {
	return slices.DeleteFunc(slices.Clone(in.NICs), func(n wire.NIC) bool {
		a := spec.Address(n.Network)
		return network != "" && network != string(a.Local()) && network != a.DefaultName()
	})
}

// FirstAddress returns the likeliest address of a guest on some of its NICs, and the NIC that has it.
func FirstAddress(in *wire.Instance, nics []wire.NIC) (_ wire.NIC, ip string) {
	all := in.AddressesOn(nics)
	if len(all) == 0 {
		return wire.NIC{}, ""
	}
	return nics[slices.IndexFunc(nics, func(n wire.NIC) bool { return n.MAC == all[0].MAC })], all[0].IP
}

// refusal returns an error if waiting won't make the guest answer.
func (g *Guest) refusal() error {
	switch g.State {
	case "stopped", "paused", "suspended", "crashed", "shelved", "missing", "absent", "error":
	default:
		if len(g.NICs) == 0 && g.State != "creating" {
			return fmt.Errorf("%s has no nic block, so novaplan knows no way to it; add one, and apply", g.Address)
		}
		return nil
	}
	switch {
	case g.State == "absent":
		return fmt.Errorf("%s doesn't exist yet; `novaplan apply` creates it", g.Address)
	case g.State == g.Wanted && g.Locked == "" && g.Owner == "":
		return fmt.Errorf("%s is %s; %s starts it", g.Address, g.State, advise.Command("start %s", g.Address))
	}
	return fmt.Errorf("%s isn't running, but %s; %s says more", g.Address, g.State,
		advise.Command("status %s", g.Address))
}

// keyAlias returns the name under which ssh remembers the guest's host key. It follows the guest from host to host and
// through renames, and changes when the guest boots another system, which has other keys.
func (g *Guest) keyAlias() string { return strings.TrimSuffix("np-"+g.UUID+"-"+g.System, "-") }

// direct stands for no jump host.
const direct = ""

// jumps returns the ways to the guest in the order in which to try them. Each is direct, or a destination of ssh -J.
func (g *Guest) jumps() []string {
	host, bySSH, isHere := g.host()
	switch private := g.NetworkKind == "libvirt_network"; {
	case isHere, g.NetworkKind == "macvtap": // A host can't reach its own macvtaps.
	case private && host != "":
		// The same address may be another machine's here: every host has a 192.168.122.0/24 of its own.
		return []string{host}
	case private && isOnOwnLibvirtNetwork(g.IP):
		return nil
	case bySSH:
		return []string{direct, host}
	}
	return []string{direct}
}

// host returns the guest's host as a destination of ssh -J, or "" if that isn't known.
func (g *Guest) host() (destination string, bySSH, isHere bool) {
	uri, err := url.Parse(g.HostURI)
	switch {
	case err != nil || g.HostURI == "":
		return "", false, false
	case uri.Host == "":
		here, _ := os.Hostname() // Without a name, this machine is taken for another.
		here, _, _ = strings.Cut(here, ".")
		return g.HostName, false, !g.OfServer || strings.EqualFold(here, g.HostName)
	case !strings.HasSuffix(uri.Scheme, "+ssh"): // Its user and port are libvirt's.
		return strings.TrimSuffix(uri.Host, ":"+uri.Port()), false, isLoopback(uri.Hostname()) && !g.OfServer
	case uri.User != nil:
		return uri.User.Username() + "@" + uri.Host, true, false
	}
	return uri.Host, true, false
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// isOnOwnLibvirtNetwork reports whether an address is in a subnet that this machine's libvirt has made.
func isOnOwnLibvirtNetwork(ip string) bool {
	devices, _ := net.Interfaces() // A machine that can't list them has no libvirt.
	for _, device := range devices {
		addresses, _ := device.Addrs()
		for _, a := range addresses {
			if subnet, ok := a.(*net.IPNet); ok && strings.HasPrefix(device.Name, "virbr") &&
				subnet.Contains(net.ParseIP(ip)) {
				return true
			}
		}
	}
	return false
}
