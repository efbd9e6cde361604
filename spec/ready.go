package spec

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// Ready says how a guest shows that it serves. It is ready when all checks that are set pass.
type Ready struct {
	Agent  bool   `json:"agent,omitempty"`  // its guest agent answers
	Serial string `json:"serial,omitempty"` // this text has appeared on its serial port since it booted
	Port   int    `json:"port,omitempty"`   // this TCP port is open, or is the one for HTTP
	HTTP   string `json:"http,omitempty"`   // a GET of this path has a status of 2xx
	// NIC names the NIC whose address Port and HTTP use. "" is the first one that has an address.
	NIC     string        `json:"nic,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"` // see Deadline
}

// DefaultReadyTimeout is how long a small guest may take to get ready.
const DefaultReadyTimeout = 5 * time.Minute

// Deadline returns how long a guest with so much memory may take to get ready. The default grows to two seconds for each
// GiB, because firmware and kernels go through all of it.
func (r *Ready) Deadline(memory MiB) time.Duration {
	if r.Timeout > 0 {
		return r.Timeout
	}
	return max(DefaultReadyTimeout, time.Duration(memory>>10)*2*time.Second)
}

// UsesNetwork reports whether a check connects to the guest. r may be nil.
func (r *Ready) UsesNetwork() bool { return r != nil && (r.Port != 0 || r.HTTP != "") }

// TCPPort returns the port that a check connects to.
func (r *Ready) TCPPort() int {
	if r.Port == 0 {
		return 80
	}
	return r.Port
}

// Describe lists the checks, such as `GET /healthz on port 80`. It returns "" if r is nil.
func (r *Ready) Describe() string {
	if r == nil {
		return ""
	}
	var checks []string
	if r.Agent {
		checks = append(checks, "its guest agent")
	}
	if r.Serial != "" {
		checks = append(checks, fmt.Sprintf("%q on its serial port", r.Serial))
	}
	if r.UsesNetwork() {
		text := fmt.Sprint("port ", r.TCPPort())
		if r.HTTP != "" {
			text = "GET " + r.HTTP + " on " + text
		}
		if r.NIC != "" {
			text += " of " + r.NIC
		}
		checks = append(checks, text)
	}
	return strings.Join(checks, " and ")
}

// MayBeGuest reports whether a check may connect to an address. Loopback and link-local ones would lead to the
// controller's own machine or to its metadata service, whichever network a spec puts them in.
func MayBeGuest(ip netip.Addr) bool { return ip.Unmap().IsGlobalUnicast() }
