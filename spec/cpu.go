package spec

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/internal/lazy"
)

// The extra specs that choose a guest's processor. They are named after the options of nova.conf.
const (
	CPUModeKey  = "hw:cpu_mode"
	CPUModelKey = "hw:cpu_model"
	CPUFlagsKey = "hw:cpu_model_extra_flags"
)

// CPUKeys returns the extra specs that ParseCPUChoice reads.
func CPUKeys() []string { return []string{CPUModeKey, CPUModelKey, CPUFlagsKey} }

// CPUChoice is the processor that a flavor asks for, as words: "host-model", "host-passthrough", or "custom" and a model,
// followed by sorted flags that each begin with + or -. It is empty for the default, host-model without flags.
type CPUChoice string

// The values of CPUModeKey.
const (
	cpuHostModel   = "host-model"
	cpuPassthrough = "host-passthrough"
	cpuCustom      = "custom"
)

// CPUModes returns the values of CPUModeKey.
func CPUModes() []string { return []string{cpuHostModel, cpuPassthrough, cpuCustom} }

var cpuName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// ParseCPUChoice reads the extra specs of CPUKeys. A model implies the mode custom.
func ParseCPUChoice(specs map[string]string) (CPUChoice, error) {
	mode, model := specs[CPUModeKey], specs[CPUModelKey]
	flags, err := parseCPUFlags(specs[CPUFlagsKey])
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", CPUFlagsKey, err)
	case mode != "" && !slices.Contains(CPUModes(), mode):
		return "", fmt.Errorf("%s = %q: want host-model, host-passthrough or custom", CPUModeKey, mode)
	case model == cpuHostModel, model == cpuPassthrough, model == "host", model == "max":
		return "", fmt.Errorf("%s = %q is no model: write %s = \"host-passthrough\" or \"host-model\" instead",
			CPUModelKey, model, CPUModeKey)
	case model != "" && !cpuName().MatchString(model):
		return "", fmt.Errorf("%s = %q: want one of the names that virsh cpu-models lists", CPUModelKey, model)
	case model != "" && mode != "" && mode != cpuCustom:
		return "", fmt.Errorf("%s = %q takes the model from the host: remove it or %s", CPUModeKey, mode, CPUModelKey)
	case model != "":
		mode = cpuCustom + " " + model
	case mode == cpuCustom:
		return "", fmt.Errorf("%s = %q needs %s", CPUModeKey, mode, CPUModelKey)
	case mode != cpuPassthrough && len(flags) == 0:
		return "", nil
	case mode == "":
		mode = cpuHostModel
	}
	return CPUChoice(strings.Join(append([]string{mode}, flags...), " ")), nil
}

// parseCPUFlags returns the flags of a list such as "pcid, -hle", each with its sign.
func parseCPUFlags(list string) (flags []string, err error) {
	const most = 64
	for word := range strings.FieldsFuncSeq(strings.ToLower(list), func(r rune) bool {
		return r == ',' || unicode.IsSpace(r)
	}) {
		sign, opposite, name := "+", "-", strings.TrimPrefix(word, "+")
		if word[0] == '-' {
			sign, opposite, name = "-", "+", word[1:]
		}
		switch {
		case !cpuName().MatchString(name):
			return nil, fmt.Errorf("%q is no flag; write a list such as \"pcid, -hle\"", word)
		case slices.Contains(flags, opposite+name):
			return nil, fmt.Errorf("%s is both added and removed", name)
		case sign+name == "+invtsc":
			return nil, errors.New("with invtsc a guest can neither move live nor be suspended; remove it")
		case len(flags) == most:
			return nil, fmt.Errorf("want at most %d flags", most)
		}
		flags = append(flags, sign+name)
	}
	slices.Sort(flags)
	return slices.Compact(flags), nil
}

// CPUChoice returns the processor that the flavor asks for. f may be nil.
func (f *Flavor) CPUChoice() CPUChoice {
	specs := f.Extras()
	if specs[CPUModeKey]+specs[CPUModelKey]+specs[CPUFlagsKey] == "" {
		return ""
	}
	choice, _ := ParseCPUChoice(specs) // A spec with a mistake is never accepted.
	return choice
}

// CPUChoices returns the processors that the flavors ask for. s may be nil.
func (s *Spec) CPUChoices() (choices []CPUChoice) {
	for i := 0; s != nil && i < len(s.Flavors); i++ {
		if c := s.Flavors[i].CPUChoice(); c != "" && !slices.Contains(choices, c) {
			choices = append(choices, c)
		}
	}
	return choices
}

// AsCPUChoice reports whether a description of a CPU is a CPUChoice, and not one of a driver's own.
func AsCPUChoice(cpu string) (CPUChoice, bool) {
	mode, _, _ := strings.Cut(cpu, " ")
	return CPUChoice(cpu), mode == cpuHostModel || mode == cpuPassthrough || mode == cpuCustom
}

// IsPassthrough reports whether a guest gets its host's own processor.
func (c CPUChoice) IsPassthrough() bool { return strings.HasPrefix(string(c), cpuPassthrough) }

// Model returns the name of a custom model, or "".
func (c CPUChoice) Model() string {
	rest, isCustom := strings.CutPrefix(string(c), cpuCustom+" ")
	if model, _, _ := strings.Cut(rest, " "); isCustom {
		return model
	}
	return ""
}

// UsesBaseline reports whether the choice builds on the CPU that a guest got at its creation.
func (c CPUChoice) UsesBaseline() bool { return !c.IsPassthrough() && c.Model() == "" }

// Flags yields the names of the flags, each with whether it is added or removed.
func (c CPUChoice) Flags(yield func(name string, added bool) bool) {
	for word := range strings.FieldsSeq(string(c)) {
		if (word[0] == '+' || word[0] == '-') && !yield(word[1:], word[0] == '+') {
			return
		}
	}
}
