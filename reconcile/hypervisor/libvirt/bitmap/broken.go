package bitmap

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DropBroken removes our inconsistent bitmaps from all disks. It asks QEMU itself, because libvirt can't list bitmaps.
func (d Domain) DropBroken() error {
	text, err := d.RPC.QEMUDomainMonitorCommand(d.Ref, `{"execute":"query-named-block-nodes"}`, 0)
	if err != nil {
		return err
	}
	var answer struct {
		Nodes []struct {
			Name    string `json:"node-name"`
			Bitmaps []struct {
				Name         string `json:"name"`
				Inconsistent bool   `json:"inconsistent"`
			} `json:"dirty-bitmaps"`
		} `json:"return"`
	}
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return fmt.Errorf("QEMU's list of disks: %w", err)
	}
	for _, node := range answer.Nodes {
		for _, b := range node.Bitmaps {
			if !b.Inconsistent || !strings.HasPrefix(b.Name, hypervisor.MarkPrefix) {
				continue
			}
			command, _ := json.Marshal(map[string]any{ // Texts always encode.
				"execute":   "block-dirty-bitmap-remove",
				"arguments": map[string]string{"node": node.Name, "name": b.Name},
			})
			if _, err := d.RPC.QEMUDomainMonitorCommand(d.Ref, string(command), 0); err != nil {
				return err
			}
		}
	}
	return nil
}
