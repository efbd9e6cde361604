package storagexml

// Export is the name under which a copier serves its first disk.
const Export = "target"

// ServeForWriting has a copier serve its first disk over NBD, on a unix socket. It needs QEMU 5.2.
func (m Monitor) ServeForWriting(socket string) error {
	return m.serve(socket, object{"writable": true})
}

// ServeForReading is ServeForWriting for a disk that is read-only.
func (m Monitor) ServeForReading(socket string) error { return m.serve(socket, object{}) }

func (m Monitor) serve(socket string, export object) error {
	nodes, err := m.CopierNodes(1)
	if err != nil {
		return err
	}
	if err := m.run("nbd-server-start", object{"addr": object{"type": "unix", "data": object{"path": socket}}}); err != nil {
		return err
	}
	export["type"], export["id"], export["name"], export["node-name"] = "nbd", Export, Export, nodes[0]
	return m.run("block-export-add", export)
}
