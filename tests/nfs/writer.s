# A guest that is only a boot sector, because Linux boots too slowly under nested emulation.
#
# Sector 1 counts its boots. Boot B owns the 64 records from sector 512 * B on, one in each 4 KiB.
# It writes 1, 2, 3 and so on to them in turn, and never flushes. After each completed write it
# prints a dot on the serial port.
        .code16
        xor %ax, %ax
        mov %ax, %ds
        sti
        mov $0x42, %ah          # The BIOS's extended read.
        call transfer
        incw buffer
        call write
        mov buffer, %bp
        shl $9, %bp
        movw $0, buffer
next:   incl buffer
        mov buffer, %ax
        and $63, %ax
        shl $3, %ax
        add %bp, %ax
        mov %ax, sector
        call write
        mov $0x3f8, %dx
        mov $'.', %al
        out %al, %dx
        mov $6, %cx             # A third of a second, in timer interrupts.
pause:  hlt
        loop pause
        jmp next

write:  mov $0x4300, %ax
transfer:
        mov $packet, %si
        mov $0x80, %dl
        int $0x13
        jc failed
        ret
failed: hlt
        jmp failed

        .set buffer, 0x8000
packet: .word 16, 1, buffer, 0
sector: .quad 1
        .org 510
        .word 0xaa55
