package login

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// The codes of the plan's warnings.
const (
	CodeNoLogin      = "no-login"
	CodeNoNameServer = "no-name-server"
)

// flaw is what keeps a new guest from being of use. The zero value is none.
type flaw struct{ code, problem, advice string }

var (
	noKey = flaw{CodeNoLogin, "has no SSH key or password to log in with",
		"Cloud images have none of their own, and take one only at the first boot. " +
			"Set keypair, or a key or password in user_data."}
	noNIC = flaw{CodeNoLogin, "has an SSH key, but no NIC to reach it by",
		"Add a nic block. Its console is no way in, because it has no password."}
	portClosed = flaw{CodeNoLogin, "has an SSH key, but its security groups keep ssh out",
		"Admit TCP port 22 in one of them. Its console is no way in, because it has no password."}
	noNameServer = flaw{CodeNoNameServer, "gets no name server, but its user_data fetches something by name",
		"Set dns in its network. A guest runs its user data only at the first boot."}

	fetchesByName = lazy.Regexp(`(?m)^["\s]*(packages|package_up(date|grade)|snap)"?:|ssh[-_]import[-_]id|` +
		`\b(apt(-get)?|dnf|yum|zypper|apk) +(-\S+ +)*(install|update|add)\b|` +
		`\b(curl|wget)\b.*https?://[a-z][\w-]*\.[a-z]`)
	setsNameServers = lazy.Regexp(`resolv|nameserver`)
)

// network holds a spec's networks and security groups. Those of other stacks are missing, and taken to be fine.
type network struct {
	networks map[spec.Address]*spec.Network
	groups   map[spec.Address]*spec.SecurityGroup
}

func networkOf(s *spec.Spec) network {
	return network{
		byAddress(s.Networks, func(n *spec.Network) spec.Address { return n.Address }),
		byAddress(s.SecurityGroups, func(g *spec.SecurityGroup) spec.Address { return g.Address }),
	}
}

func byAddress[T any](blocks []T, addressOf func(*T) spec.Address) map[spec.Address]*T {
	all := make(map[spec.Address]*T, len(blocks))
	for i := range blocks {
		all[addressOf(&blocks[i])] = &blocks[i]
	}
	return all
}

// check returns what is left of a way on an instance's networks, with its flaw.
func (w network) check(way Way, in *spec.Instance) Way {
	hasNames := false
	for _, nic := range in.NICs {
		n := w.networks[nic.Network]
		way.Unseen = way.Unseen && n != nil && n.CIDR == "" && n.IPv6CIDR == "" && n.LibvirtNetwork == ""
		hasNames = hasNames || n == nil || n.CIDR == "" || len(n.DNS) > 0 // Without a cidr, DHCP names them.
	}
	var obstacle flaw
	if len(in.NICs) == 0 {
		obstacle = noNIC
	} else if !w.admitsSSH(in) {
		obstacle = portClosed
	}
	switch {
	case way.Locked:
		way.flaw = noKey
	case obstacle != flaw{} && way.keyOnly && !way.Display:
		way.Locked, way.flaw = true, obstacle
	case way.needsNames && !hasNames && len(in.NICs) > 0:
		way.flaw = noNameServer
	}
	way.SSH = way.SSH && obstacle == flaw{}
	return way
}

func (w network) admitsSSH(in *spec.Instance) bool {
	const port = 22
	admits := func(r spec.SecurityRule) bool {
		return r.Direction == spec.Ingress && (r.Protocol == "" || r.Protocol == "tcp") &&
			(r.FirstPort == 0 || r.FirstPort <= port && port <= max(r.FirstPort, r.LastPort))
	}
	return in.SecurityGroups == nil ||
		slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.PortSecurity == spec.PortSecurityOff }) ||
		slices.ContainsFunc(in.SecurityGroups, func(a spec.Address) bool {
			return w.groups[a] == nil || slices.ContainsFunc(w.groups[a].Rules, admits)
		})
}

// Warnings returns a warning for each block with a new instance that has a flaw.
func (ways Ways) Warnings(s *spec.Spec) (warnings []wire.Message) {
	blocks := map[spec.Address]bool{}
	for i := range s.Instances {
		in := &s.Instances[i]
		f := ways[in.Address].flaw
		if f.code == "" || blocks[in.Address.Block()] {
			continue
		}
		block := in.Address.Block()
		blocks[block] = true
		warnings = append(warnings, wire.Message{
			Code: f.code, Address: string(block), Source: wire.Source{File: in.Source.File, Line: in.Source.Line},
			Summary: fmt.Sprintf("%s %s", block, f.problem), Detail: []string{f.advice},
		})
	}
	return warnings
}
