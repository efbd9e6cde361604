package storagexml

import (
	"encoding/json"
	"fmt"
)

// DetectZeros has QEMU store no more zeros in a qcow2 file without a backing file, which it has open as the target of a
// backup. libvirt has that setting only for a domain's own disks. It needs QEMU 6.1.
func (m Monitor) DetectZeros(file string) error {
	byDriver, err := m.nodesOf(file)
	if err != nil {
		return err
	}
	return m.Execute(fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"qcow2",`+
		`"node-name":%q,"file":%q,"backing":null,"read-only":false,"detect-zeroes":"on"}]}}`,
		byDriver["qcow2"].Name, byDriver["file"].Name), &struct{}{})
}

// AllowHoles has QEMU leave holes for the zeros in a raw file, which it has open as the target of a mirror. QEMU 10
// allocates them unless the disk allows discards. It needs QEMU 6.1.
func (m Monitor) AllowHoles(file string) error {
	byDriver, err := m.nodesOf(file)
	raw, found := byDriver["raw"]
	if !found { // libvirt allows discards on a bare file.
		return err
	}
	cache, _ := json.Marshal(raw.Cache) // Booleans always encode.
	return m.Execute(fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"raw","node-name":%q,`+
		`"file":%q,"cache":%s,"detect-zeroes":%q,"discard":"unmap"}]}}`,
		raw.Name, byDriver["file"].Name, cache, raw.DetectZeroes), &struct{}{})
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
