package storagexml

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DetectZeros has QEMU store no more zeros in a qcow2 file without a backing file, which it has open as the target of a
// backup or mirror. libvirt has that setting only for a domain's own disks. It needs QEMU 6.1.
func (m Monitor) DetectZeros(file string) error {
	byDriver, err := m.nodesOf(file)
	if err != nil {
		return err
	}
	cache, _ := json.Marshal(byDriver["qcow2"].Cache) // Booleans always encode.
	return m.Execute(fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"qcow2",`+
		`"node-name":%q,"file":%q,"backing":null,"read-only":false,"cache":%s,"discard":"unmap","detect-zeroes":"on"}]}}`,
		byDriver["qcow2"].Name, byDriver["file"].Name, cache), &struct{}{})
}

// AllowHoles has QEMU leave holes for the zeros in a raw file, which it has open as the target of a mirror. QEMU 10
// allocates them unless the disk allows discards. It needs QEMU 6.1.
func (m Monitor) AllowHoles(file string) error {
	byDriver, err := m.nodesOf(file)
	if err != nil {
		return err
	}
	options := map[string]any{"discard": "unmap"}
	reopen := func(node blockNode) error {
		options["driver"], options["node-name"] = node.Driver, node.Name
		options["cache"], options["detect-zeroes"] = node.Cache, node.DetectZeroes
		text, _ := json.Marshal(options) // Texts and booleans always encode.
		return m.Execute(fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[%s]}}`, text), &struct{}{})
	}
	if raw, layered := byDriver["raw"]; layered { // libvirt allows discards in the file beneath it.
		options["file"] = byDriver["file"].Name
		return reopen(raw)
	}
	options["filename"] = file
	err = reopen(byDriver["file"])
	// QEMU doesn't tell the I/O mode that a file was opened with, and refuses any other.
	for _, mode := range []string{"native", "threads", "io_uring"} {
		options["aio"] = mode
		if errors.Is(err, hypervisor.ErrAborted) {
			err = reopen(byDriver["file"])
		}
	}
	return err
}

// blockNode is one layer of a file that QEMU has open.
type blockNode struct {
	Name         string `json:"node-name"`
	Driver       string `json:"drv"`
	File         string `json:"file"`
	DetectZeroes string `json:"detect_zeroes"`
	Cache        struct {
		Direct  bool `json:"direct"`
		NoFlush bool `json:"no-flush"`
	} `json:"cache"`
}

// nodesOf returns the layers of a file by their drivers.
func (m Monitor) nodesOf(file string) (map[string]blockNode, error) {
	var nodes []blockNode
	err := m.Execute(`{"execute":"query-named-block-nodes","arguments":{"flat":true}}`, &nodes)
	byDriver := map[string]blockNode{}
	for _, node := range nodes {
		if node.File == file {
			byDriver[node.Driver] = node
		}
	}
	return byDriver, err
}
