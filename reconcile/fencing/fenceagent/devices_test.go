//go:build linux

package fenceagent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These tests run the distribution's agents against devices on loopback.

func need(t *testing.T, programs ...string) {
	t.Parallel()
	for _, p := range programs {
		if _, err := find(p); err != nil {
			tooltest.Missing(t, p, "install-ci")
		}
	}
}

// with returns s with more options, each written as NAME=VALUE.
func with(s hypervisor.Switch, options ...string) hypervisor.Switch {
	s.Options = maps.Collect(maps.All(s.Options))
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		s.Options[name] = value
	}
	return s
}

func portOf(a net.Addr) string {
	_, port, _ := net.SplitHostPort(a.String())
	return "ipport=" + port
}

func switchOffAndOn(t *testing.T, a *Agents, s hypervisor.Switch) {
	for _, want := range []bool{false, true} {
		must(t, a.SetSwitch(t.Context(), s, want))
		if on, err := a.ReadSwitch(t.Context(), s); err != nil || on != want {
			t.Fatalf("on = %v, want %v: %v", on, want, err)
		}
	}
}

func TestOptionsAreCheckedAgainstMetadata(t *testing.T) {
	tier.Of(t, tier.CI)
	need(t, "fence_ipmilan", "fence_redfish", "ipmitool")
	a, ipmi := new(Agents), hypervisor.Switch{Agent: "fence_ipmilan"}
	must(t, a.CheckSwitch(t.Context(), with(ipmi, "ipaddr=bmc", "power-wait=4", "privlvl=OPERATOR", "lanplus=true")))
	for option, want := range map[string]string{
		"pasword=canary": "did you mean password?", "user=a": "did you mean username?", "ip=": "ip is required",
		"lanplus=canary": "true or false", "power_wait=2s": "whole number", "auth=canary": "one of md5, password",
		"ipaddr=b": "ip and ipaddr are the same",
	} {
		wantError(t, a.CheckSwitch(t.Context(), with(ipmi, "ip=bmc", option)), want)
	}
	wantError(t, a.CheckSwitch(t.Context(), hypervisor.Switch{Agent: "fence_redfish"}), "username is required")
}

// startBMC runs OpenIPMI's simulator in dir. It ignores commands while dir has a file named stuck.
func startBMC(t *testing.T, dir string) hypervisor.Switch {
	free, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	for name, text := range map[string]string{
		"on":    "1",
		"power": `if [ $1 = get ]; then echo power:$(cat on); elif [ ! -e stuck ]; then echo $3 >on; fi`,
		"emu":   "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n",
		"conf": fmt.Sprintf(`name "bmc"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 %d
priv_limit admin
allowed_auths_admin md5
guid a123456789abcdefa123456789abcde1
endlan
chassis_control "sh power"
user 2 true "ann" "canary1" admin 10 md5
`, free.LocalAddr().(*net.UDPAddr).Port),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	bmc := exec.CommandContext(t.Context(), "ipmi_sim", "-n", "-c", "conf", "-f", "emu", "-s", ".")
	ended := make(chan error)
	bmc.Dir = dir
	go func() { ended <- platform.RunTethered(bmc) }() // ipmitool repeats its first request until it listens.
	t.Cleanup(func() { <-ended })
	return with(hypervisor.Switch{Agent: "fence_ipmilan"}, "ip=127.0.0.1", portOf(free.LocalAddr()), "username=ann",
		"password=canary1", "lanplus=true", "cipher=3", "power_wait=0")
}

func TestIPMI(t *testing.T) {
	tier.Of(t, tier.CI)
	need(t, "fence_ipmilan", "ipmitool", "ipmi_sim")
	a, dir := new(Agents), t.TempDir()
	s := startBMC(t, dir)
	switchOffAndOn(t, a, s)
	wantError(t, a.SetSwitch(t.Context(), with(s, "password=canary2"), false), "check username and password")

	must(t, os.WriteFile(filepath.Join(dir, "stuck"), nil, 0o600))
	wantError(t, a.SetSwitch(t.Context(), with(s, "power_timeout=5", "stonith_status_sleep=0"), false), "didn't change")

	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	_, err = a.ReadSwitch(t.Context(), with(s, portOf(silent.LocalAddr()), "power_timeout=1"))
	wantError(t, err, "doesn't answer")
}

// redfish is the part of a Redfish service that the agent uses.
type redfish struct{ off, stuck, hung atomic.Bool }

const redfishPassword = `"canary=" ` // with all that an agent would strip

func (d *redfish) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch _, password, _ := r.BasicAuth(); {
	case d.hung.Load():
		<-r.Context().Done()
	case password != redfishPassword:
		http.Error(w, "{}", http.StatusUnauthorized)
	case r.Method == http.MethodPost:
		d.off.Store(strings.Contains(string(body), "ForceOff"))
	default:
		power := map[bool]string{false: "On", true: "Off"}[d.off.Load()]
		if d.stuck.Load() {
			power = "PoweringOff"
		}
		fmt.Fprintf(w, `{"Systems": {"@odata.id": "/s"}, "Members": [{"@odata.id": "/s/1"}], "PowerState": %q,
			"Actions": {"#ComputerSystem.Reset": {"target": "/s/1/reset"}}}`, power)
	}
}

func TestRedfish(t *testing.T) {
	tier.Of(t, tier.CI)
	need(t, "fence_redfish")
	a, device := new(Agents), new(redfish)
	server := httptest.NewUnstartedServer(device)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	s := with(hypervisor.Switch{Agent: "fence_redfish"}, "ip=127.0.0.1", portOf(server.Listener.Addr()), "username=ann",
		"password="+redfishPassword, "ssl_insecure=true", "redfish-uri=/redfish/v1")
	switchOffAndOn(t, a, s)
	wantError(t, a.SetSwitch(t.Context(), with(s, "password=canary2"), false), "check username and password")
	wantError(t, a.SetSwitch(t.Context(), with(s, "ssl_insecure=false"), false), "certificate isn't trusted")

	device.stuck.Store(true)
	wantError(t, a.SetSwitch(t.Context(), with(s, "power_timeout=1"), false), "didn't change")

	device.hung.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := a.ReadSwitch(ctx, s); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}

	server.Close()
	wantError(t, a.SetSwitch(t.Context(), s, false), "refuses the connection")
}
