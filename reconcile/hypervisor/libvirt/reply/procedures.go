package reply

import (
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// procedureSet lists the procedures of a subdriver by their numbers in remote_protocol.x, which never change.
type procedureSet struct {
	subdriver      hypervisor.Subdriver
	reads, changes []uint32
}

// procedures begins with the QEMU driver, which also serves all procedures that aren't listed. Its listed reads are
// the first calls of an observation. A download counts as a change, because its receiver can't start again.
var procedures = [...]procedureSet{
	{hypervisor.SubdriverQEMU, []uint32{7, 344}, nil},
	{
		hypervisor.SubdriverStorage,
		[]uint32{71, 72, 73, 74, 75, 83, 84, 85, 86, 87, 88, 89, 91, 92, 95, 96, 97, 98, 99, 100, 154, 155, 281, 282,
			378, 391, 403},
		[]uint32{76, 77, 78, 79, 80, 81, 82, 90, 93, 94, 125, 165, 208, 209, 259, 260},
	},
	{hypervisor.SubdriverSecret, []uint32{139, 140, 141, 143, 145, 147, 287}, []uint32{142, 144, 146}},
	{
		hypervisor.SubdriverNetwork,
		[]uint32{36, 38, 43, 44, 45, 46, 47, 50, 52, 152, 153, 283, 341},
		[]uint32{39, 40, 41, 42, 48, 49, 291},
	},
	{hypervisor.SubdriverInterface, []uint32{126, 127, 128, 129, 130, 137, 138, 156, 284}, []uint32{131}},
	{
		hypervisor.SubdriverNWFilter,
		[]uint32{175, 176, 177, 178, 179, 286, 397, 398, 401},
		[]uint32{180, 181, 399, 400},
	},
	{hypervisor.SubdriverNodeDev, []uint32{111, 112, 113, 114, 115, 116, 117, 285}, nil},
}

// describeProcedure returns the subdriver that serves a procedure, and whether the procedure is known to only read.
func describeProcedure(number uint32) (hypervisor.Subdriver, bool) {
	for _, set := range procedures {
		if reads := slices.Contains(set.reads, number); reads || slices.Contains(set.changes, number) {
			return set.subdriver, reads
		}
	}
	return hypervisor.SubdriverQEMU, false
}
