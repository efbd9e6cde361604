# The guest's master boot record. It starts the boot sector at FIRST_SECTOR, which the build defines.
	.code16
	cli
	cld

# SeaBIOS keeps a stack in segment 0xe000, on a page with code that has run. An emulating QEMU checks each write to such
# a page against all that code, which makes reading the kernel take seconds. Copying the segment onto itself makes QEMU
# drop its translations.
	mov $0xe000, %ax
	mov %ax, %ds
	mov %ax, %es
	xor %si, %si
	xor %di, %di
	mov $0x4000, %cx
	rep movsl

	xor %ax, %ax
	mov %ax, %ds
	mov %ax, %es
	mov %ax, %ss
	mov $0x7000, %sp

# The disk address packet, from its end: the sector, the buffer, the number of sectors and the packet's size.
	pushl $0
	pushl $FIRST_SECTOR
	pushl $0x7c00
	pushw $1
	pushw $16
	mov %sp, %si

# The read overwrites this code, so interrupt 0x13 is entered by hand and returns into the new sector.
	mov $0x42, %ah
	pushf
	pushl $0x7c00
	ljmp *0x13 * 4
