package storagexml

import "fmt"

// DetectZeros has QEMU store no more zeros in a qcow2 file without a backing file, which it has open as the target of a
// backup. libvirt has that setting only for a domain's own disks. It needs QEMU 6.1.
func (m Monitor) DetectZeros(file string) error {
	var nodes []struct {
		Name   string `json:"node-name"`
		Driver string `json:"drv"`
		File   string `json:"file"`
	}
	if err := m.Execute(`{"execute":"query-named-block-nodes","arguments":{"flat":true}}`, &nodes); err != nil {
		return err
	}
	byDriver := map[string]string{}
	for _, node := range nodes {
		if node.File == file {
			byDriver[node.Driver] = node.Name
		}
	}
	return m.Execute(fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"qcow2",`+
		`"node-name":%q,"file":%q,"backing":null,"read-only":false,"detect-zeroes":"on"}]}}`,
		byDriver["qcow2"], byDriver["file"]), &struct{}{})
}
