package platform

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
)

const (
	readWrite = windows.GENERIC_READ | windows.GENERIC_WRITE
	shareAll  = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
)

func handle(f *os.File) windows.Handle { return windows.Handle(f.Fd()) }

// createFile opens a file so that it can be renamed and removed meanwhile, which os.OpenFile forbids.
func createFile(path string, access, disposition, flags uint32, sa *windows.SecurityAttributes) (*os.File, error) {
	name, err := windows.UTF16PtrFromString(path)
	var h windows.Handle
	if err == nil {
		h, err = windows.CreateFile(name, access, shareAll, sa, disposition, flags, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

// openExisting opens a file or a folder.
func openExisting(path string, access uint32) (*os.File, error) {
	return createFile(path, access, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS, nil)
}

// OpenNonblocking opens a file or folder for reading, without blocking an editor.
func OpenNonblocking(path string) (*os.File, error) { return openExisting(path, windows.GENERIC_READ) }

// OpenMovable opens or creates a file for reading and writing. It can be renamed and removed while it is open.
func OpenMovable(path string) (*os.File, error) {
	return createFile(path, readWrite, windows.OPEN_ALWAYS, windows.FILE_ATTRIBUTE_NORMAL, nil)
}

// Rename renames a file, replacing any file of the new name. It retries for a few seconds, because virus scanners and
// indexers briefly hold new files open.
func Rename(from, to string) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := os.Rename(from, to)
		held := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !held || pause > 2*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}

// Swap replaces the open file old, at path, with the open file next, and returns the file to append to. It closes both,
// because Windows cannot replace an open file.
func Swap(old, next *os.File, path string) (*os.File, error) {
	if err := next.Close(); err != nil {
		return nil, err
	}
	_ = old.Close() // An earlier try may have closed it.
	if err := Rename(next.Name(), path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0o600)
}

// SyncDir makes the names in a folder survive a power loss. Windows only flushes handles that are open for writing.
// Network shares cannot flush a folder, so durability there depends on the server.
func SyncDir(path string) error {
	dir, err := openExisting(path, windows.FILE_WRITE_DATA)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if errors.Is(err, windows.ERROR_INVALID_FUNCTION) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, dir.Close())
}

// RoomOf measures the file system of a folder.
func RoomOf(dir string) (Room, error) {
	name, err := windows.UTF16PtrFromString(dir + `\`) // The name of a share needs the trailing backslash.
	if err != nil {
		return Room{}, err
	}
	var free, size uint64
	err = windows.GetDiskFreeSpaceEx(name, &free, &size, nil)
	return Room{Free: int64(free), Size: int64(size)}, err
}

// Writable reports whether this user may write to a file, or create files in a folder.
func Writable(path string) bool {
	f, err := openExisting(path, windows.FILE_WRITE_DATA)
	if err != nil {
		return errors.Is(err, windows.ERROR_SHARING_VIOLATION)
	}
	return f.Close() == nil
}

// Identify returns the identity of the file at path, given its current FileInfo.
func Identify(path string, _ fs.FileInfo) FileID {
	f, err := openExisting(path, windows.FILE_READ_ATTRIBUTES)
	if err != nil {
		return FileID{}
	}
	defer f.Close()
	return IdentifyOpen(f)
}

// IdentifyOpen returns the identity of an open file, even after a rename.
func IdentifyOpen(f *os.File) FileID {
	var info windows.ByHandleFileInformation
	if windows.GetFileInformationByHandle(handle(f), &info) != nil {
		return FileID{}
	}
	return FileID{uint64(info.VolumeSerialNumber), uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)}
}

// Removed reports whether an open file has no name any more.
func Removed(f *os.File) bool {
	info, err := winio.GetFileStandardInfo(f)
	return err == nil && (info.DeletePending || info.NumberOfLinks == 0)
}

// ChangedAt returns when a file's content or attributes last changed, or zero if it does not exist.
func ChangedAt(path string) time.Time {
	f, err := openExisting(path, windows.FILE_READ_ATTRIBUTES)
	if err != nil {
		return time.Time{}
	}
	defer f.Close()
	info, err := winio.GetFileBasicInfo(f)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(0, info.ChangeTime.Nanoseconds())
}

// PathOf returns the current path of an open file.
func PathOf(f *os.File) (string, error) {
	name := make([]uint16, windows.MAX_LONG_PATH)
	if _, err := windows.GetFinalPathNameByHandle(handle(f), &name[0], uint32(len(name)), 0); err != nil {
		return "", err
	}
	return strings.NewReplacer(`\\?\UNC\`, `\\`, `\\?\`, "").Replace(windows.UTF16ToString(name)), nil
}

// Replaceable reports whether a new file could replace this one without losing metadata. It is always false, because a
// file may have alternate streams and an owner that cannot be copied.
func Replaceable(string) bool { return false }
