package disk

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path"
	"slices"

	"github.com/diskfs/go-diskfs/filesystem/fat12"
)

const (
	driveUnit    = 512 << 10 // a drive's size is a multiple of this
	driveMeta    = 64 << 10  // upper bound for the FATs and directories
	driveUsed    = 16 << 10  // bytes written to a drive with little user data
	dirEntrySize = 32        // bytes of an entry in a directory
	folderEntry  = 0x10      // an attribute of an entry
)

// fatDrive returns a FAT file system with the files.
func fatDrive(files []driveFile, label string) (*io.SectionReader, error) {
	size := int64(driveMeta)
	for _, f := range files {
		size += int64(len(f.content))
	}
	size = (size + driveUnit - 1) / driveUnit * driveUnit
	if size > fat12.Fat12MaxSize {
		return nil, fmt.Errorf("%w: the config drive would have %d bytes", ErrTooLarge, size)
	}
	disk := &memDisk{bytes: make([]byte, 0, driveUsed), zeros: size}
	fat, err := fat12.Create(disk, size, 0, 0, label, true)
	if err != nil {
		return nil, fmt.Errorf("config drive: %w", err)
	}
	for _, f := range files {
		if dir := path.Dir(f.name); dir != "." {
			if err := fat.Mkdir("/" + dir); err != nil {
				return nil, fmt.Errorf("config drive: %s: %w", dir, err)
			}
		}
		out, err := fat.OpenFile("/"+f.name, os.O_CREATE|os.O_RDWR)
		if err != nil {
			return nil, fmt.Errorf("config drive: %s: %w", f.name, err)
		}
		if _, err := io.Copy(out, bytes.NewReader(f.content)); err != nil {
			return nil, fmt.Errorf("config drive: %s: %w", f.name, err)
		}
		if err := out.Close(); err != nil {
			return nil, fmt.Errorf("config drive: %s: %w", f.name, err)
		}
	}
	resetTimestamps(disk.bytes)
	return disk.reader(), nil
}

// resetTimestamps sets the times of all directory entries to the FAT epoch, so that equal inputs give equal drives.
func resetTimestamps(fat []byte) {
	forEachDirEntry(fat, func(e []byte) {
		clear(e[13:16]) // time of creation
		clear(e[22:24]) // time of change
		for _, date := range []int{16, 18, 24} {
			binary.LittleEndian.PutUint16(e[date:], 1<<5|1) // 1 January 1980
		}
	})
}

// forEachDirEntry visits the entries of all directories.
func forEachDirEntry(fat []byte, visit func(entry []byte)) {
	u16 := func(at int) int { return int(binary.LittleEndian.Uint16(fat[at:])) }
	sectorSize, cluster, reserved, fats, entries, fatSectors := u16(11), int(fat[13])*u16(11), u16(14), int(fat[16]),
		u16(17), u16(22)
	root := (reserved + fats*fatSectors) * sectorSize
	data := root + entries*dirEntrySize
	var walk func(dir []byte)
	walk = func(dir []byte) {
		for e := range slices.Chunk(dir, dirEntrySize) {
			if e[0] == 0 || e[11] == 0x0f { // unused, or part of a long name
				continue
			}
			at := data + (int(binary.LittleEndian.Uint16(e[26:]))-2)*cluster
			visit(e)
			if e[11]&folderEntry != 0 && e[0] != '.' { // each folder of a config drive fits in one cluster
				walk(fat[at:min(at+cluster, len(fat))])
			}
		}
	}
	walk(fat[root:data])
}
