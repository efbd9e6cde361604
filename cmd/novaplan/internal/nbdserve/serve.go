// Package nbdserve serves a disk read-only with the Network Block Device protocol, in its fixed newstyle form and with
// simple replies. Begin at [Serve].
package nbdserve

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

const (
	greeting         = "NBDMAGICIHAVEOPT"
	optionMagic      = 0x49484156454f5054
	optionReplyMagic = 0x3e889045565a9
	requestMagic     = 0x25609513
	replyMagic       = 0x67446698

	fixedNewstyle, noZeroes = 1, 2
	// exportFlags are "has flags", "read only" and "can have several connections".
	exportFlags = 1 | 2 | 1<<8

	optionName, optionAbort, optionInfo, optionGo = 1, 2, 6, 7
	replyDone, replyInfo, replyUnsupported        = 1, 3, 1<<31 | 1

	commandRead, commandWrite, commandEnd = 0, 1, 2
	notPermitted, ioError, invalid        = 1, 5, 22

	// mostRead is what the protocol lets a client ask for without further agreement.
	mostRead = 32 << 20
)

var (
	errProtocol = errors.New("the client breaks the NBD protocol")
	be          = binary.BigEndian
)

// Serve answers one client until that leaves. The disk has every name. A read that fails is an I/O error for the client.
func Serve(conn io.ReadWriter, disk io.ReaderAt, size int64) error {
	s := session{bufio.NewReader(conn), conn, disk, uint64(size)}
	err := s.negotiate()
	for err == nil {
		err = s.answer()
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// session is one connection. Its methods return io.EOF when the client leaves.
type session struct {
	in   *bufio.Reader
	out  io.Writer
	disk io.ReaderAt
	size uint64
}

func (s session) send(values ...any) error {
	var all []byte
	for _, v := range values {
		all, _ = binary.Append(all, be, v) // All have a fixed size.
	}
	_, err := s.out.Write(all)
	return err
}

func (s session) negotiate() error {
	if err := s.send([]byte(greeting), uint16(fixedNewstyle|noZeroes)); err != nil {
		return err
	}
	var flags uint32
	err, isOpen := binary.Read(s.in, be, &flags), false
	for err == nil && !isOpen {
		isOpen, err = s.answerOption(flags)
	}
	return err
}

// answerOption reports whether the option has opened the disk.
func (s session) answerOption(flags uint32) (bool, error) {
	var head struct {
		Magic          uint64
		Option, Length uint32
	}
	if err := binary.Read(s.in, be, &head); err != nil {
		return false, err
	} else if head.Magic != optionMagic {
		return false, errProtocol
	}
	if _, err := io.CopyN(io.Discard, s.in, int64(head.Length)); err != nil {
		return false, err
	}
	reply := func(kind uint32, data []byte) error {
		return s.send(uint64(optionReplyMagic), head.Option, kind, uint32(len(data)), data)
	}
	export := be.AppendUint16(be.AppendUint64(nil, s.size), exportFlags)
	switch head.Option {
	case optionName:
		if flags&noZeroes == 0 {
			export = append(export, make([]byte, 124)...)
		}
		return true, s.send(export)
	case optionAbort:
		_ = reply(replyDone, nil) // The client needn't wait for it.
		return false, io.EOF
	case optionInfo, optionGo:
		return head.Option == optionGo, errors.Join(reply(replyInfo, append([]byte{0, 0}, export...)), reply(replyDone, nil))
	}
	return false, reply(replyUnsupported, nil)
}

// answer reads one request, and answers it.
func (s session) answer() error {
	var r struct {
		Magic          uint32
		Flags, Command uint16
		Cookie, Offset uint64
		Length         uint32
	}
	if err := binary.Read(s.in, be, &r); err != nil {
		return err
	}
	var data []byte
	var failure uint32
	switch {
	case r.Magic != requestMagic:
		return errProtocol
	case r.Command == commandEnd:
		return io.EOF
	case r.Command == commandWrite:
		if _, err := io.CopyN(io.Discard, s.in, int64(r.Length)); err != nil {
			return err
		}
		failure = notPermitted
	case r.Command != commandRead, r.Length > mostRead, r.Offset > s.size, uint64(r.Length) > s.size-r.Offset:
		failure = invalid
	default:
		data = make([]byte, r.Length)
		if n, _ := s.disk.ReadAt(data, int64(r.Offset)); n < len(data) {
			data, failure = nil, ioError
		}
	}
	return s.send(uint32(replyMagic), failure, r.Cookie, data)
}
