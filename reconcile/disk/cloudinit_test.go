package disk

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestCloudInitFindsTheNICs: whatever a release of cloud-init configures must be the name that a NIC really has. Only
// releases that can't find a NIC by its MAC may rename it.
func TestCloudInitFindsTheNICs(t *testing.T) {
	tier.Of(t, tier.CI)
	drive, dir := fullDrive(), t.TempDir()
	drive.NICs = append(drive.NICs, GuestNIC{
		Name: "six", MAC: "52:54:00:aa:bb:03",
		Address: netip.MustParsePrefix("fd00::5/64"), Gateway: netip.MustParseAddr("fd00::1"),
	})
	drive.NICs[0].More = []netip.Prefix{netip.MustParsePrefix("fd07::5/64"), netip.MustParsePrefix("10.20.1.6/16")}
	drive.NICs[0].Routes = []Route{
		{netip.MustParsePrefix("10.9.0.0/16"), netip.MustParseAddr("10.20.0.9"), 50},
		{netip.MustParsePrefix("fd09::/64"), netip.MustParseAddr("fd07::9"), 0},
	}
	drive.NICs[1].More = []netip.Prefix{netip.MustParsePrefix("fd08::5/64")} // beside DHCP
	content, err := drive.Bytes()
	for name, text := range read(t, content, noCloudLabel) {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for release, names := range map[string][]string{
		"bullseye": {"nic0", "nic1", "six"}, "": {"enp1s0", "enp2s0", "enp3s0"},
	} {
		t.Run("release="+release, func(t *testing.T) {
			t.Setenv("RELEASE", release)
			if testing.Short() {
				t.Skip("it starts Python")
			}
			if exec.CommandContext(t.Context(), "testdata/cloud-init", "--version").Run() != nil {
				tooltest.Missing(t, "cloud-init", "install-ci")
			}
			out := cloudInit(t, "boot", dir,
				"enp1s0=52:54:00:aa:bb:01", "enp2s0=52:54:00:aa:bb:02", "enp3s0=52:54:00:aa:bb:03")
			var got struct {
				Names   []string
				Written map[string]string
			}
			if err := json.Unmarshal([]byte(out), &got); err != nil || !slices.Equal(got.Names, names) {
				t.Fatalf("the NICs are named %v, want %v (%v)\n%s", got.Names, names, err, out)
			}
			for renderer, wanted := range map[string][]string{
				"eni": {names[0] + " inet static", names[1] + " inet dhcp", names[2] + " inet6 static",
					"metric 100"},
				"sysconfig": {"DEVICE=" + names[0], "DEVICE=" + names[1], "DEVICE=" + names[2], "BOOTPROTO=dhcp"},
				"netplan":   {"52:54:00:aa:bb:01", "52:54:00:aa:bb:02", "52:54:00:aa:bb:03", "dhcp4: true"},
			} {
				if release == "" {
					wanted = append(wanted, "fd09::", "fd07::9")
				}
				for _, want := range append(wanted, "10.20.1.5", "10.20.0.1", "10.20.0.3", "1400",
					"fd00::5", "fd00::1", "fd07::5", "10.20.1.6", "10.9.0.0", "10.20.0.9",
					"fd08::5") {
					if !strings.Contains(got.Written[renderer], want) {
						t.Errorf("%s lacks %q:\n%s", renderer, want, got.Written[renderer])
					}
				}
			}
		})
	}
}
