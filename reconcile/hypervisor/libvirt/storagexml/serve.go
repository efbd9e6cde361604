package storagexml

// Export is the name under which a copier serves a disk.
const Export = "target"

// ServeForWriting has a copier serve its first disk over NBD, on a unix socket. It needs QEMU 5.2.
func (m Monitor) ServeForWriting(socket string) error { return m.serve(socket, true) }

// ServeForReading is ServeForWriting for a disk that is read-only.
func (m Monitor) ServeForReading(socket string) error { return m.serve(socket, false) }

func (m Monitor) serve(socket string, writable bool) error {
	nodes, err := m.CopierNodes(1)
	if err == nil {
		err = m.StartServer(socket)
	}
	if err != nil {
		return err
	}
	return m.AddExport(nodes[0], writable)
}

// StartServer starts QEMU's NBD server on a unix socket.
func (m Monitor) StartServer(socket string) error {
	return m.run("nbd-server-start", object{"addr": object{"type": "unix", "data": object{"path": socket}}})
}

// AddExport serves a node as Export.
func (m Monitor) AddExport(node string, writable bool) error {
	return m.run("block-export-add",
		object{"type": "nbd", "id": Export, "name": Export, "node-name": node, "writable": writable})
}

// RemoveExport ends Export, and reports whether it is gone. It must be repeated until then.
func (m Monitor) RemoveExport() (isGone bool, err error) {
	_ = m.run("block-export-del", object{"id": Export, "mode": "hard"}) // QEMU refuses while it is ending, or has.
	var exports []struct{ ID string }
	err = m.Execute(`{"execute":"query-block-exports"}`, &exports)
	return len(exports) == 0, err
}

// OpenUnlocked adds a node with the bytes of a file that the domain has as a disk. The node takes no locks.
func (m Monitor) OpenUnlocked(node, file string, writable bool) error {
	return m.run("blockdev-add", object{
		"driver": "file", "node-name": node, "filename": file, "locking": "off", "read-only": !writable, "discard": "unmap",
	})
}

// Resize sets the length of a file's node to the byte.
func (m Monitor) Resize(node string, length int64) error {
	return m.run("block_resize", object{"node-name": node, "size": length})
}
