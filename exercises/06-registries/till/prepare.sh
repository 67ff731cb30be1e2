# sh prepare.sh SEED FILE NOTE writes the image's files, and adds a note to one of them.
cd "$(dirname "$0")"
for name in prices rules page; do
    echo "$name of till $1" > $name
    if [ $name = "$2" ]; then echo "changed for $3" >> $name; fi
done
# With fixed times and modes, a digest that you paste is the same during grading.
chmod 644 prices rules page
TZ=UTC touch -t 202401010000 prices rules page
