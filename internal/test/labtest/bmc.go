//go:build linux

package labtest

import (
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// BMCFault is a way in which a host's BMC misbehaves.
type BMCFault string

// The faults.
const (
	BMCWorks  BMCFault = "ok"
	BMCSilent BMCFault = "silent" // answers nothing
	BMCStuck  BMCFault = "stuck"  // accepts commands and ignores them
	BMCLying  BMCFault = "lying"  // reports off, and ignores commands
	BMCSlow   BMCFault = "slow"   // obeys after 8 s
)

// BMCPassword is the password in every FenceBlock.
const BMCPassword = "lab-secret"

// FenceBlock gives the host a BMC, unless it has one, and returns the fence block for it. The BMC can be reached from
// this machine and from every host that is connected.
func (l *Lab) FenceBlock(host string) string { l.t.Helper(); return l.askBMC(host) }

// SetBMC replaces the fault of the host's BMC. Heal doesn't undo it.
func (l *Lab) SetBMC(host string, fault BMCFault) { l.t.Helper(); l.askBMC(host, string(fault)) }

// PowerLog returns the commands that the host's BMC has received: "off", "on" and "reset". An agent sends none if the
// power is as wanted already.
func (l *Lab) PowerLog(host string) []string {
	l.t.Helper()
	return strings.Fields(l.askBMC(host, "log"))
}

func (l *Lab) askBMC(args ...string) string {
	l.t.Helper()
	tier.Require(l.t, tier.CI, "a BMC")
	out, err := l.Do(l.t.Context(), "bmc", args...)
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}
