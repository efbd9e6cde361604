package deps

import (
	"go/ast"
	"go/parser"
	"slices"
	"testing"
)

// deleters are the functions that may use each method which deletes files on hosts.
var deleters = map[string][]string{
	"DeleteVolume": {
		"reconcile/disk/gate.go: Delete",
		"reconcile/hypervisor/timed/timed.go: DeleteVolume", // It only adds a deadline.
		"reconcile/disk/sharedpool/host.go: DeleteVolume",   // It only chooses the host.
	},
	"StorageVolDelete": {
		"reconcile/hypervisor/libvirt/ceph_volumes.go: removeImage",
		"reconcile/hypervisor/libvirt/volumes.go: deleteVolumeRef",
		"reconcile/hypervisor/libvirt/logical_changes.go: deleteLogical",
		"reconcile/hypervisor/libvirt/pools_access.go: probePermissions", // It deletes what it has just created.
		"reconcile/hypervisor/libvirt/leases_probe.go: deleteProbeFiles", // It can name only a probe's own files.
	},
	"removeWithOwnSnapshots": {"reconcile/hypervisor/libvirt/ceph_volumes.go: deleteCephVolume"},
	"removeImage": {
		"reconcile/hypervisor/libvirt/ceph_foreign.go: removeWithOwnSnapshots",
		"reconcile/hypervisor/libvirt/ceph_pools.go: check", // It deletes its own test images.
	},
	"deleteCephVolume": {
		"reconcile/hypervisor/libvirt/volumes.go: DeleteVolume",
		"reconcile/hypervisor/libvirt/ceph_volumes.go: cloneOrCopy", // It deletes the base of a clone that was never made.
	},
	"SwapTPM": {
		"reconcile/firmware/host.go: WriteTPM", "reconcile/hypervisor/timed/tpm.go: SwapTPM",
		"reconcile/housekeeping/trash/purge.go: deleteTPM",
	},
	"deleteVolumeRef": {
		"reconcile/hypervisor/libvirt/tpm.go: SwapTPM",        // It compares the content first.
		"reconcile/hypervisor/libvirt/staging.go: removeFile", // It deletes the temporary files of copies.
		"reconcile/hypervisor/libvirt/volumes.go: DeleteVolume",
		"reconcile/hypervisor/libvirt/pools_access.go: withTestFile", // It deletes its own test files.
		"reconcile/hypervisor/libvirt/variables.go: deleteVariables",
		// These read the file first, and delete only certificates that novaplan has written.
		"reconcile/hypervisor/libvirt/certificates.go: write",
		"reconcile/hypervisor/libvirt/certificates.go: DeleteCredentials",
	},
	"deleteVariables": {"reconcile/hypervisor/libvirt/volumes.go: DeleteVolume"},
	"DeleteSnapshot": {
		"reconcile/disk/gate.go: Delete", "reconcile/hypervisor/timed/snapshots.go: DeleteSnapshot",
	},
	"deleteLogical":         {"reconcile/hypervisor/libvirt/volumes.go: DeleteVolume"},
	"StorageVolWipe":        nil,
	"StorageVolWipePattern": nil,
}

// Exactly one function deletes files on hosts, so that none goes without a look at its users (I2, I7).
func TestOneGateDeletes(t *testing.T) {
	found := map[string][]string{}
	for _, name := range sourceFiles(t) {
		// The cloud APIs have a DeleteVolume of their own, which asks for a plan. They can't import a driver.
		if under(name, "internal/server/cloud") || under(name, "reconcile/hypervisor/conformance") {
			continue
		}
		for _, decl := range parse(t, name, parser.SkipObjectResolution).Decls {
			place := name + ": "
			if f, ok := decl.(*ast.FuncDecl); ok {
				place += f.Name.Name
			}
			for node := range ast.Preorder(decl) {
				if use, ok := node.(*ast.SelectorExpr); ok && !isPackage(use.X, "state") {
					found[use.Sel.Name] = append(found[use.Sel.Name], place)
				}
			}
		}
	}
	for method, want := range deleters {
		got := slices.Compact(slices.Sorted(slices.Values(found[method])))
		if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("%s is used by %q, want %q: delete through disk.Gate", method, got, want)
		}
	}
}

func isPackage(x ast.Expr, name string) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == name
}
