package onboard

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec/lang"
)

const localURI = "qemu:///system"

// SplitHosts returns the hosts in lists that commas or spaces divide, each once.
func SplitHosts(lists ...string) (names []string) {
	for name := range strings.FieldsFuncSeq(strings.Join(lists, ","), func(r rune) bool {
		return r == ',' || unicode.IsSpace(r)
	}) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// uriOf returns the libvirt URI for a host argument.
func uriOf(name string) string {
	at := strings.LastIndexByte(name, '@') + 1
	switch address, err := netip.ParseAddr(name[at:]); {
	case strings.Contains(name, "://"):
		return name
	case name == "local":
		return localURI
	case err == nil && address.Is6():
		name = name[:at] + "[" + name[at:] + "]"
	}
	return "qemu+ssh://" + name + "/system"
}

// parseZones returns the zones of hosts, from the values of -zone.
func parseZones(values, hosts []string) (map[string]string, error) {
	zones := map[string]string{}
	for _, value := range values {
		zone, members, _ := strings.Cut(value, "=")
		if zone == "" || len(SplitHosts(members)) == 0 {
			return nil, fmt.Errorf("-zone %s: want ZONE=HOST,HOST", value)
		}
		for _, host := range SplitHosts(members) {
			if !slices.Contains(hosts, host) {
				return nil, fmt.Errorf("-zone %s: -from doesn't name %s; spell a host as it is there: %s",
					value, host, strings.Join(hosts, ", "))
			}
			if other := zones[host]; other != "" && other != zone {
				return nil, fmt.Errorf("-zone %s: %s is in zone %s already", value, host, other)
			}
			zones[host] = zone
		}
	}
	return zones, nil
}

// parseSubnets returns the networks that the values of -network name.
func parseSubnets(values []string) (subnets []firstspec.Subnet, _ error) {
	for _, value := range values {
		bridge, cidr, _ := strings.Cut(value, "=")
		prefix, err := netip.ParsePrefix(cidr)
		if bridge == "" || err != nil || !prefix.Addr().Is4() {
			return nil, fmt.Errorf("-network %s: want BRIDGE=CIDR, such as br0=192.0.2.0/24", value)
		}
		for _, other := range subnets {
			if other.Bridge == bridge || other.CIDR.Overlaps(prefix) {
				return nil, fmt.Errorf("-network %s: %s has %s already", value, other.Bridge, other.CIDR)
			}
		}
		subnets = append(subnets, firstspec.Subnet{Bridge: bridge, CIDR: prefix.Masked()})
	}
	return subnets, nil
}

// chooseImage returns the source of the image that the user has named, or else of a cloud image in the folder, or "".
func chooseImage(given, dir string) (string, error) {
	if strings.Contains(given, "://") {
		return given, nil
	}
	if given == "" {
		files, _ := os.ReadDir(dir) // It need not exist yet.
		for _, file := range files {
			if !file.IsDir() && firstspec.IsCloudImage(file.Name()) {
				return file.Name(), nil
			}
		}
		return "", nil
	}
	if info, err := os.Stat(given); err != nil {
		return "", fmt.Errorf("-image %s: %w", given, render.WithoutPath(err))
	} else if info.IsDir() {
		return "", fmt.Errorf("-image %s is a folder; want a file or a URL", given)
	}
	if inside, err := filepath.Rel(dir, given); err == nil && filepath.IsLocal(inside) {
		return filepath.ToSlash(inside), nil
	}
	return filepath.Abs(given)
}

// canRead reports whether a host is this machine, and the user may read one of its files.
func canRead(h *discover.Host, path string) bool {
	if h.Target.URI != localURI {
		return false
	}
	file, err := os.Open(path)
	return err == nil && file.Close() == nil
}

// findPublicKey returns the first usable of the public keys that ssh tries by default, or else novaplan's own, and
// its file.
func findPublicKey() (key, file string) {
	home, err := os.UserHomeDir()
	if err != nil {
		return "", ""
	}
	for _, name := range []string{"id_ed25519.pub", "id_ecdsa.pub", "id_rsa.pub", "id_ed25519_sk.pub"} {
		if key := readPublicKey(filepath.Join(home, ".ssh", name)); key != "" {
			return key, "~/.ssh/" + name
		}
	}
	return readPublicKey(login.KeyPath() + ".pub"), "the key that novaplan init has made"
}

// readPublicKey returns "" unless the file has a usable key.
func readPublicKey(path string) string {
	text, err := os.ReadFile(path)
	if key, refusal, warning := lang.ReadPublicKey(string(text)); err == nil && refusal == "" && warning == "" {
		return key
	}
	return ""
}
