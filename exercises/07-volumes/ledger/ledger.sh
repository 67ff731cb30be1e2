# A ledger: one amount on each line of /var/ledger/amounts.
set -e
case $1 in
    add)
        echo "${2:?add needs an amount}" >> /var/ledger/amounts
        echo "user $(id -u) added $2; the ledger has" $(cat /var/ledger/amounts)
        ;;
    audit)
        sort -rn /var/ledger/amounts > /scratch/sorted
        echo "the largest amounts are" $(head -n 3 /scratch/sorted)
        ;;
    *)
        echo "usage: sh ledger.sh add AMOUNT | audit" >&2
        exit 2
        ;;
esac
