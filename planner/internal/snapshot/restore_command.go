package snapshot

import (
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// restoreCommand returns the command that restores the same data to another address.
func restoreCommand(to spec.Address, ask *plan.Ask) string {
	format, operands := "restore %s", []any{to}
	for _, flag := range []struct{ name, value string }{
		{"backup", ask.Name}, {"snapshot", ask.Snapshot}, {"from", ask.From}, {"disk", ask.Disk},
	} {
		if flag.value != "" {
			format, operands = format+" -"+flag.name+" %s", append(operands, flag.value)
		}
	}
	return advise.Command(format, operands...)
}
