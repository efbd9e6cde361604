package lang

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The scopes of extra specs that are requirements on a host. Those without a scope are too.
var placementScopes = []string{"capabilities", "aggregate_instance_extra_specs"}

// guestScopes begin the names of what Nova does for a flavor and novaplan doesn't: a guest that wants it would run
// anywhere, without it.
var guestScopes = []struct{ prefix, is string }{
	{"hw:", "what the guest's machine is like"},
	{"quota:", "limits of what a guest may use"},
	{"trait", "traits that its host must have"},
	{"resources", "resources that its host must have"},
	{"pci_passthrough:", "devices of the host for a guest"},
	{"accel:", "accelerators for a guest"},
	{"os:", "what the guest's machine is like"},
}

// asProperties are the extra specs that say the same as a property of an image, which works.
var asProperties = map[string]string{
	"hw:boot_menu": "hw_boot_menu", "hw:cpu_cores": "hw_cpu_cores", "hw:cpu_sockets": "hw_cpu_sockets",
	"hw:cpu_threads":            "hw_cpu_threads",
	"hw:vif_multiqueue_enabled": "hw_vif_multiqueue_enabled", "hw:watchdog_action": "hw_watchdog_action",
	"os:secure_boot": "os_secure_boot",
}

// heldAnyway are the values of extra specs and of image properties that ask for what every guest has.
var heldAnyway = map[string][]string{
	"hw:cpu_policy": {"shared"}, "hw_cpu_policy": {"shared"},
	"hw:cpu_realtime": {"no", "false"}, "hw_cpu_realtime": {"no", "false"},
	"hw:emulator_threads_policy": {"share"},
	"hw:hide_hypervisor_id":      {"false", "no"}, "img_hide_hypervisor_id": {"false", "no"},
	"hw:locked_memory": {"false", "no"}, "hw_locked_memory": {"false", "no"},
	"hw:mem_encryption": {"false", "no"}, "hw_mem_encryption": {"false", "no"},
	"hw_ephemeral_encryption": {"false", "no"},
	"hw:mem_page_size":        {"any", "small"}, "hw_mem_page_size": {"any", "small"},
	"hw:boot_menu": {"false", "no"}, "hw:watchdog_action": {"disabled"}, "os:secure_boot": {"disabled", "optional"},
	"hw_rng:allowed": {"true", "yes"}, "hw_rng_model": {"virtio"},
	"hw_pointer_model": {"usbtablet"}, "hw_qemu_guest_agent": {"true", "yes"}, "hw_serial_port_count": {"1"},
	"hw:serial_port_count": {"1"},
	"img_config_drive":     {"optional", "mandatory"}, "os_require_quiesce": {"false", "no"},
}

// holds reports whether an extra spec or property asks for what every guest has.
func holds(name, value string) bool { return slices.Contains(heldAnyway[name], strings.ToLower(value)) }

func (a *arg) checkExtraSpecs(specs map[string]string) {
	var wrong, idle []string
	for _, key := range sortedKeys(specs) {
		scope, _, scoped := strings.Cut(key, ":")
		switch {
		case !scoped || slices.Contains(placementScopes, scope):
			if err := checkRequirement(specs[key]); err != nil {
				wrong = append(wrong, fmt.Sprintf("extra_specs %q = %q: %s.", key, specs[key], err))
			}
		case holds(key, specs[key]):
		case notForGuests(key) != "":
			wrong = append(wrong, notForGuests(key))
		case didYouMean(scope, placementScopes) != "":
			wrong = append(wrong,
				fmt.Sprintf("extra_specs %q: no host is asked for it.%s", key, didYouMean(scope, placementScopes)))
		default:
			idle = append(idle, strconv.Quote(key))
		}
	}
	if len(wrong) > 0 {
		a.invalid("%s", strings.Join(wrong, "\n"))
		return
	}
	if len(idle) > 0 {
		a.warn("Extra specs without an effect",
			"Nothing here reads %s: extra specs that count begin with %s, or have no colon.",
			allOf(idle), oneOf(placementScopes))
	}
}

// notForGuests says that an extra spec of Nova isn't supported, and what to do; "" when it is none.
func notForGuests(key string) string {
	i := slices.IndexFunc(guestScopes, func(s struct{ prefix, is string }) bool {
		return strings.HasPrefix(key, s.prefix)
	})
	if i < 0 {
		return ""
	}
	if property := asProperties[key]; property != "" {
		return fmt.Sprintf("extra_specs %q isn't read from flavors. Write %s in the properties of the image.",
			key, property)
	}
	way := "Remove it, and if only some hosts will do, put them into an aggregate and ask for its metadata with " +
		"\"aggregate_instance_extra_specs:...\"."
	return fmt.Sprintf("extra_specs %q isn't supported (%s): its instances would run anywhere and without it. %s",
		key, guestScopes[i].is, way)
}

// Operators of extra specs, and what their operand must be.
var numericOperators = []string{"=", "==", "!=", ">=", "<="}
var textOperators = []string{"s==", "s!=", "s<", "s<=", "s>", "s>=", "<in>", "<all-in>"}

// checkRequirement checks the syntax of a requirement: an operator as first word, then its operands.
func checkRequirement(s string) error {
	words := strings.Fields(s)
	if len(words) == 0 {
		return nil
	}
	op, operands := words[0], words[1:]
	switch {
	case op == "<or>":
		return checkAlternatives(words)
	case slices.Contains(numericOperators, op):
		if len(operands) != 1 || !isNumber(operands[0]) {
			return fmt.Errorf("%s is followed by one number", op)
		}
	case slices.Contains(textOperators, op):
		if len(operands) == 0 {
			return fmt.Errorf("%s is followed by what to compare with", op)
		}
	case strings.Trim(strings.TrimPrefix(op, "s"), "<>=!") == "" && op != "s":
		all := append(append([]string{}, numericOperators...), append(textOperators, "<or>")...)
		return fmt.Errorf("there is no operator %s; the operators are %s", op, oneOf(all))
	}
	return nil
}

func checkAlternatives(words []string) error {
	for i, w := range words {
		if (i%2 == 0) != (w == "<or>") || i == len(words)-1 && w == "<or>" {
			return fmt.Errorf("alternatives are written <or> a <or> b")
		}
	}
	return nil
}

func isNumber(s string) bool {
	f, err := strconv.ParseFloat(s, 64)
	return err == nil && f == f
}
