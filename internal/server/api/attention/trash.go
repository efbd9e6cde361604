package attention

import (
	"github.com/novaplan/novaplan/internal/advise"
)

// addHeldCopies lists the entries of the trash that take room until somebody purges them.
func (f *finder) addHeldCopies() {
	for _, trash := range f.State.Trash.All() {
		if trash.IsHeld() && trash.Purged == nil {
			f.add(keyOf(CopyHeld, trash.Instance, trash.ID),
				"its host died during a move, so the trash keeps the copy "+trash.Disks[0].Path+
					", which may be incomplete",
				"once the original is back or no longer needed, run "+advise.Command("trash purge %s", trash.ID))
		}
	}
}
