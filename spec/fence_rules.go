package spec

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
)

// The language applies these rules, and so does the code that runs an agent: a record may be older than they are, and a
// spec that arrives evaluated has its values sealed.

// refusal is a list of patterns for path.Match, separated by spaces, and the reason for refusing what they match.
type refusal struct{ patterns, why string }

var refusedAgents = []refusal{
	{"dummy* ack_manual heuristics_* compute evacuate", "switches nothing off"},
	{"scsi* mpath* brocade cisco_mds sanbox2 ifmib *_net", "only disconnects a host, but its guests run on"},
	{"kdump* sbd watchdog sanlock* ovh rcd_serial crosslink legacy tool node", "can't read back that the power is off"},
}

var refusedOptions = []refusal{
	{"*_script *_path *sudo* ssh_options exec openrc kubeconfig runon*", "would run a program on the controller"},
	{"debug* *_debug *_file logfile", "would read or write a file on the controller"},
	{"missing_as_off network_fencing record_only earlyexit", "would let a host that runs count as off"},
	{"action option method delay disable_timeout help version quiet verbose*", "is for novaplan to set"},
	{"pcmk_*", "is Pacemaker's, not the agent's"},
}

func matchesAny(patterns, name string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // The patterns are valid.
		return matches
	})
}

func isFenceWord(s string) bool {
	return s != "" && len(s) <= 64 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

// CheckFenceAgent returns an error unless the agent with that name may be run, and its answers count as evidence.
func CheckFenceAgent(agent string) error {
	kind, ok := strings.CutPrefix(agent, "fence_")
	if !ok || !isFenceWord(kind) {
		return fmt.Errorf(`%.80q isn't the name of a fence agent: write one such as "fence_ipmilan", without a path`,
			agent)
	}
	for _, r := range refusedAgents {
		if matchesAny(r.patterns, kind) {
			return fmt.Errorf("%s %s: use the agent of a BMC or a power outlet, or leases", agent, r.why)
		}
	}
	return nil
}

// FenceOptionKey returns one spelling for all those of an option's name.
func FenceOptionKey(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "_")) }

// IsFencePassword reports whether an option holds a password or the like.
func IsFencePassword(name string) bool {
	return matchesAny("*passw* *secret* token apikey community", FenceOptionKey(name))
}

// CheckFenceOption returns an error unless an agent may be given the option. The error doesn't quote the value.
func CheckFenceOption(name, value string) error {
	key := FenceOptionKey(name)
	if !isFenceWord(key) {
		return fmt.Errorf("%.80q isn't the name of an option, which has letters, digits, _ and -", name)
	}
	for _, r := range refusedOptions {
		if matchesAny(r.patterns, key) && key != "api_path" && key != "identity_file" { // a URL's path; ssh's key
			return fmt.Errorf("the option %s %s: remove it", name, r.why)
		}
	}
	if err := checkFenceValue(key, value); err != nil {
		return fmt.Errorf("the value of %s %w", name, err)
	}
	return nil
}

func checkFenceValue(key, value string) error {
	switch {
	case len(value) > 4096:
		return errors.New("is longer than 4,096 bytes")
	case strings.ContainsFunc(value, unicode.IsControl):
		return errors.New("has a line break or another control character: use chomp() on the text of a file")
	case IsFencePassword(key), matchesAny("*_prompt filter", key):
		return nil
	case strings.ContainsFunc(value, unicode.IsSpace), strings.HasPrefix(strings.TrimLeft(value, `"'\`), "-"):
		return errors.New("must be one word that doesn't begin with a dash, because agents put it on command lines")
	}
	return nil
}
