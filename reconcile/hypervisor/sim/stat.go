package sim

import (
	"context"
	"hash/fnv"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// StatFiles describes the files that paths lead to.
func (c *conn) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	return call(ctx, c, "StatFiles", func(t *txn) (map[string]hypervisor.FileInfo, error) {
		infos := map[string]hypervisor.FileInfo{}
		for _, at := range paths {
			if f := t.w.findFile(c.host, at); f.volume != nil && f.isDevice() {
				if t.w.isCutOff(c.host, at) {
					return nil, errCephTimeout
				}
				infos[at] = hypervisor.FileInfo{Bytes: f.Bytes, Changed: f.Born}
			} else if f.volume != nil {
				infos[at] = hypervisor.FileInfo{Bytes: f.fileBytes(), Modified: f.modified(), Changed: f.modified()}
			}
		}
		return infos, nil
	})
}

// modified returns the time of a file's last write, in nanoseconds since 1970. For a file that was stored without that
// time, it derives an instant in early 1970 from the host and path, so that two such files differ.
func (f file) modified() int64 {
	if f.Modified != 0 {
		return f.Modified
	}
	sum := fnv.New32a()
	sum.Write([]byte(f.pool.host + ":" + f.pool.path + "/" + f.name))
	return int64(sum.Sum32())
}

// touch notes a write to a file. Virtual time may stand still, so each write is a nanosecond after the one before.
func (t *txn) touch(v *volume) {
	t.w.lastWrite = max(t.now.UnixNano(), t.w.lastWrite+1)
	v.Modified = t.w.lastWrite
}
