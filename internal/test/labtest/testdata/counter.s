# The counter guest is one boot sector. It prints the same lines about its disk and its count as the lab's Linux guest,
# writes to its disk now and then, and obeys the power button.
	.code16
	.set BASE, 0x7c00
	.set BOOTS, 0x9000	# the disk's second sector, on a page without code
	.set MARKER, BOOTS + 4
	.set COUNT, BOOTS + 8
	.set ACPI, 0x600	# where SeaBIOS puts the registers for power management
	.set BUTTON, 0x100

start:
	cli
	cld
	xor %ax, %ax
	mov %ax, %ds
	mov %ax, %es
	mov %ax, %ss
	mov $BOOTS, %sp
	mov $ACPI + 2, %dx
	mov $BUTTON, %ax
	out %ax, %dx

	movl $BASE + timer - start, 8 * 4
	mov $0x34, %al		# 20 interrupts a second
	out %al, $0x43
	mov $1193182 / 20, %ax
	out %al, $0x40
	mov %ah, %al
	out %al, $0x40

	mov $2, %ah
	call transfer
	cmpl $0, BOOTS
	jne 1f
	rdtsc
	mov %eax, MARKER
1:	incl BOOTS
	movl $0, COUNT
	call save
	mov $BASE + data_line - start, %si
	mov BOOTS, %eax
	call field
	mov MARKER, %eax
	call field
	call text

tick:
	incl COUNT
	mov $BASE + tick_line - start, %si
	mov BOOTS, %eax
	call field
	mov COUNT, %eax
	shr $2, %eax
	call field
	mov COUNT, %eax
	call field
	call text
	testb $15, COUNT
	jnz 1f
	call save
1:	mov $5, %cx
2:	sti
	hlt
	mov $ACPI, %dx
	in %dx, %ax
	test $BUTTON, %ax
	loopz 2b
	jz tick

.ifdef DEAF
	out %ax, %dx		# acknowledges the press
	mov $BASE + deaf_line - start, %si
	call text
	jmp tick
deaf_line:	.asciz "pressed\n"
.endif
	mov $BASE + button_line - start, %si
	call text
	mov $ACPI + 4, %dx
	mov $0x2000, %ax
	out %ax, %dx
halt:
	cli
	hlt
	jmp halt

timer:
	push %ax
	mov $0x20, %al
	out %al, $0x20
	pop %ax
	iret

# transfer reads (ah = 2) or writes (3) the second sector. After an error the guest stops counting.
save:
	mov $3, %ah
transfer:
	mov $1, %al
	mov $BOOTS, %bx
	mov $2, %cx
	mov $0x80, %dx
	int $0x13
	jc halt
	ret

# field prints the string at si, and eax in decimal.
field:
	push %ax
	call text
	pop %ax
	mov $10, %ebx
digits:
	xor %edx, %edx
	div %ebx
	push %dx
	test %eax, %eax
	jz 1f
	call digits
1:	pop %ax
	add $'0', %al
put:
	mov $0x3f8, %dx
	out %al, %dx
	ret

# text prints the string at si, and leaves si at the next.
1:	call put
text:
	lodsb
	test %al, %al
	jnz 1b
	ret

data_line:	.asciz "\nnovaplan-guest: data: boots=", " marker=", " \n"
tick_line:	.asciz "novaplan-guest name=counter boots=", " uptime=", " count=", "\n"
button_line:	.asciz "novaplan-guest: power button: shutting down\n"

	.org 510
	.word 0xaa55
