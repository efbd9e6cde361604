package lang

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// writtenCeph is a ceph block. The spec has its pool in the path.
type writtenCeph struct {
	Pool     string      `json:"pool"`
	Monitors []string    `json:"monitors"`
	User     string      `json:"user"`
	Key      spec.Secret `json:"key"`
	Replicas float64     `json:"replicas"`
}

func writtenCephOf(p *spec.Pool) *writtenCeph {
	if c := p.Ceph; c != nil {
		return &writtenCeph{strings.TrimPrefix(p.Path, spec.RBDPrefix), c.Monitors, c.User, c.Key, c.Replicas}
	}
	return nil
}

// cephName matches the names of pools, users and hosts that mean nothing special to libvirt, QEMU or librados.
var cephName = lazy.Regexp(`^\w[\w.-]*$`)

func isCephName(name string) bool { return len(name) <= 253 && cephName().MatchString(name) }

var cephTable = newBodyTable("ceph block",
	textField("pool", func(c *writtenCeph) *string { return &c.Pool }).
		mandatory().withDoc("the name of the pool in Ceph").
		withCheck(func(a *arg, c *writtenCeph) {
			if !isCephName(c.Pool) {
				a.invalid("pool is a name as `ceph osd pool ls` lists it, of letters, digits, \".\", \"-\" and \"_\", "+
					"without a namespace; this is %q.", c.Pool)
			}
		}),
	newField("monitors", "list of strings", setMonitors).
		mandatory().withDoc("the monitors' names or addresses, with optional ports, or mon_host of ceph.conf"),
	textField("user", func(c *writtenCeph) *string { return &c.User }).
		mandatory().withDoc("the Ceph user, with or without \"client.\"").
		withCheck(func(a *arg, c *writtenCeph) {
			c.User = strings.TrimPrefix(c.User, "client.")
			if !isCephName(c.User) {
				a.invalid("user is a name as `ceph auth ls` lists it, such as \"novaplan\"; this is %q.", c.User)
			}
		}),
	secretField("key", func(c *writtenCeph) *spec.Secret { return &c.Key }).
		mandatory().withDoc("the user's key in base64, or the text of a keyring that has it"),
	newField("replicas", "number", func(a *arg, c *writtenCeph) {
		var ok bool
		c.Replicas, ok = a.float()
		if ok && !(c.Replicas >= 1 && c.Replicas <= 10) {
			a.invalid("replicas is between 1 and 10, as `ceph osd pool get POOL size` shows it; this is %g.", c.Replicas)
		}
	}).withDefaultDoc("3").withDoc("how often Ceph stores each byte; the cluster's raw space is divided by it"),
)

var cephBlock = nestBlock(blockInfo{name: "ceph", max: 1, doc: "how hosts reach a pool of type \"rbd\""},
	cephTable, nil, func(p *spec.Pool) { p.Ceph = nil }, addCeph)

func addCeph(a *arg, p *spec.Pool, _ string, c writtenCeph) {
	if text, ok := c.Key.Plain(); ok && c.User != "" && a.ev.replay == nil { // In a replay the key is sealed.
		key, err := findCephKey(text, c.User)
		if err != nil { // The line of the key isn't quoted.
			a.ev.errorOnce(a.rng, "Invalid value for key", fmt.Sprintf("In this block, %v. Save the output of "+
				"`ceph auth get client.%s`, and write key = file(\"THAT FILE\").", err, c.User))
		}
		c.Key = spec.NewSecret(key)
	}
	p.Ceph = &spec.Ceph{Monitors: c.Monitors, User: c.User, Key: c.Key, Replicas: c.Replicas}
	if c.Pool != "" {
		a.locatePool(p, spec.RBDPrefix+c.Pool)
	}
}

// findCephKey returns a user's key from a text that is the key, or a keyring. Its errors quote nothing of the text.
func findCephKey(text, user string) (string, error) {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	var key, section string
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		if name = strings.TrimSpace(name); strings.HasPrefix(name, "[") {
			section = name
		} else if name == "key" && section == "[client."+user+"]" {
			key = strings.Trim(value, " \t\r\n\"")
		}
	}
	if section == "" {
		key = text
	} else if key == "" {
		return "", fmt.Errorf("the keyring has no key of client.%s", user)
	}
	raw, err := base64.StdEncoding.DecodeString(key)
	if err != nil || len(raw) == 0 || len(raw) > 256 || key[0] == '/' { // Some paths are valid base64.
		return "", errors.New("key is neither a key in base64 nor the text of a keyring")
	}
	return base64.StdEncoding.EncodeToString(raw), nil
}

// maxMonitors bounds the list that every disk of a domain repeats.
const maxMonitors = 16

func setMonitors(a *arg, c *writtenCeph) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return
	}
	var texts []string
	if v.Type() == cty.String {
		texts = []string{v.AsString()}
	} else if texts, ok = a.textList(); !ok {
		return
	}
	c.Monitors = nil
	for _, written := range monitorEntry().FindAllString(strings.Join(texts, " "), -1) {
		monitor, ok := parseMonitor(written)
		if !ok {
			a.invalid("A monitor is a name or an address, with or without a port: \"mon1\", \"10.0.0.1:6789\", "+
				"\"[fd00::1]:3300\". This is %q. `ceph mon dump` lists them.", written)
			return
		}
		if len(c.Monitors) <= maxMonitors && !slices.Contains(c.Monitors, monitor) {
			c.Monitors = append(c.Monitors, monitor)
		}
	}
	if n := len(c.Monitors); n == 0 || n > maxMonitors {
		a.invalid("Name from 1 to %d monitors. `ceph mon dump` lists them.", maxMonitors)
	}
}

// monitorEntry matches one monitor in mon_host. That may be a vector, as in "[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0]".
var monitorEntry = lazy.Regexp(`\[v[12]:(?:[^\[\]]|\[[^\[\]]*\])*\]|[^\s,;]+`)

// parseMonitor returns a monitor as a host, or as a host and a port. libvirt can't pass on the version of the protocol,
// so a vector yields its address for version 2, which librados assumes on every port but 6789.
func parseMonitor(s string) (monitor string, ok bool) {
	if strings.HasPrefix(s, "[v") && strings.HasSuffix(s, "]") {
		s = slices.Max(strings.Split(strings.ReplaceAll(s[1:len(s)-1], " ", ""), ","))
	}
	s = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(s, "v2:"), "v1:"), "/0")
	host, port, noPort := net.SplitHostPort(s)
	if noPort != nil {
		if host = s; strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
			host = s[1 : len(s)-1]
		}
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" {
		host = ip.String()
	} else if !isCephName(host) || strings.Trim(host, "0123456789.") == "" {
		return "", false
	}
	if noPort != nil {
		return host, true
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), err == nil && n > 0
}

// writtenCephKey matches a key as Ceph generates it.
var writtenCephKey = lazy.Regexp(`\bAQ[A-D][A-Za-z0-9+/]{35}==`)

// maskSecrets is maskLogins, also for the keys of Ceph, of buckets and of backups.
func maskSecrets(text []byte) []byte {
	text = maskBackupSecrets(text)
	if !bytes.Contains(text, []byte("AQ")) { // The pattern is slow, and each diagnostic brings 16 KiB here.
		return maskLogins(text)
	}
	return writtenCephKey().ReplaceAll(maskLogins(text), []byte(strings.Repeat("*", 40)))
}
